package intercept

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// errLeaf: a block of the base is not what was last written there.
var errLeaf = errors.New("content does not match its leaf")

// baseScratch is what one read of the base needs beside the caller's slice.
type baseScratch struct {
	edge    []byte
	entries []leaf.Entry
}

var basePool = sync.Pool{New: func() any { return new(baseScratch) }}

// baseReadMax bounds what one call reads, and so the scratch that it keeps.
const baseReadMax = 1 << 20

// pastPoint is a point at which the base is read, though it may have gone on since.
type pastPoint struct {
	shadows *shadows
	end     ident.Seq
	hole    atomic.Pointer[hole] // that was found last
}

// hole is where the file of a base had nothing.
type hole struct {
	of       *base
	off, end int64
}

// read tells which of n blocks have changed since the point, and replaces them in data unless that is nil. kept is nil without a point or a shadow.
func (at *pastPoint) read(data []byte, volume uint32, first int64, n int) (kept []bool, err error) {
	if at == nil || len(*at.shadows.chain.Load()) == 0 {
		return nil, nil
	}
	kept = make([]bool, n)
	return kept, at.shadows.read(data, volume, first, at.end, kept)
}

// read fills p with the content at off and checks it. What the file does not have reads as zeroes. With at, blocks that
// changed since that point are taken from its shadows.
func (b *base) read(p []byte, off int64, at *pastPoint) error {
	for len(p) > 0 {
		n := int(min(int64(len(p)), baseReadMax-off%baseReadMax))
		err := b.readSome(p[:n], off, at, nil)
		if errors.Is(err, errLeaf) { // or it was being written
			b.writing.Lock()
			err = b.readSome(p[:n], off, at, b.partial)
			b.writing.Unlock()
		}
		if err != nil {
			return err
		}
		p, off = p[n:], off+int64(n)
	}
	return nil
}

// readSome is read of a range within baseReadMax. With h, blocks that were half written when that failed are accepted if
// what is kept of them checks.
func (b *base) readSome(p []byte, off int64, at *pastPoint, h *partialBlocks) error {
	sc := basePool.Get().(*baseScratch)
	defer basePool.Put(sc)
	first, end := off/leaf.BlockSize, (off+int64(len(p))+leaf.BlockSize-1)/leaf.BlockSize
	from, n := first*leaf.BlockSize, int((end-first)*leaf.BlockSize)
	data := p
	if from != off || n != len(p) {
		sc.edge = slices.Grow(sc.edge[:0], n)
		data = sc.edge[:n]
	}
	sc.entries = slices.Grow(sc.entries[:0], int(end-first))[:end-first]
	if err := b.readWhole(data, sc.entries, first, at, h); err != nil {
		return err
	}
	if n != len(p) {
		copy(p, data[off-from:])
	}
	return nil
}

// readWhole is readSome of whole blocks from number first on, with room for their entries.
func (b *base) readWhole(data []byte, entries []leaf.Entry, first int64, at *pastPoint, h *partialBlocks) error {
	shadowed := func(into []byte) bool { // an error comes again below
		kept, err := at.read(into, b.number, first, len(entries))
		return err == nil && kept != nil && !slices.Contains(kept, false)
	}
	if len(data) >= holeMin && shadowed(nil) && shadowed(data) { // a long run has often gone to a shadow as a whole
		return nil
	}
	if err := b.leaves.Load(entries, first); err != nil {
		return readError(err, "leaves", first*leaf.BlockSize, len(data))
	}
	if err := b.content(data, first*leaf.BlockSize, entries, at); err != nil {
		return err
	}
	// Shadows are read after the base: a block that is not in one then was not overwritten when it was read.
	kept, err := at.read(data, b.number, first, len(entries))
	if err != nil {
		return err
	}
	return b.check(data, entries, first, kept, h)
}

// check compares whole blocks, the first of which is number first, with what the leaf table has, except those in skip.
func (b *base) check(data []byte, entries []leaf.Entry, first int64, skip []bool, h *partialBlocks) error {
	for i := range entries {
		block := data[i*leaf.BlockSize : (i+1)*leaf.BlockSize]
		if skip != nil && skip[i] || entries[i].Matches(leaf.Of(block)) || h.verifies(first+int64(i), block, entries[i]) {
			continue
		}
		return &target.MediumError{Off: (first + int64(i)) * leaf.BlockSize, Len: leaf.BlockSize,
			Err: fmt.Errorf("%w (base of volume %s)", errLeaf, b.id)}
	}
	return nil
}

// holeMin is how many bytes of zeroes are looked for as a hole before they are read: a volume that is filled for the first time is
// holes, and pages of zeroes in the cache would cost more than all else that is done with them.
const holeMin = 64 << 10

// content fills p, whole blocks, with what the file has at off; expected is what their leaves say. Only where that is zeroes alone the
// file is asked for a hole: the question waits for whoever writes to the file, and a host's read should not.
func (b *base) content(p []byte, off int64, expected []leaf.Entry, at *pastPoint) error {
	if len(p) >= holeMin && !slices.ContainsFunc(expected, mayHoldData) && b.inHole(off, off+int64(len(p)), at) {
		clear(p)
		return nil
	}
	if err := b.readBlocks(p, off); err != nil {
		return readError(err, "base", off, len(p))
	}
	return nil
}

// inHole reports whether the file has nothing in [off, end), of which the leaves say the same. One answer serves all reads of the point at,
// if there is one: what has been written since has other leaves.
func (b *base) inHole(off, end int64, at *pastPoint) bool {
	if at != nil {
		if h := at.hole.Load(); h != nil && h.of == b && h.off <= off && end <= h.end {
			return true
		}
	}
	data, err := b.file.NextData(off)
	if errors.Is(err, io.EOF) {
		data, err = math.MaxInt64, nil
	}
	if err != nil || data < end {
		return false
	}
	if at != nil {
		at.hole.Store(&hole{b, off, data})
	}
	return true
}

func mayHoldData(e leaf.Entry) bool {
	l, known := e.Leaf()
	return !known || l != 0
}

// readBlocks fills p, whole blocks, from the file, with zeroes beyond the volume's end: an image that was made longer has anything there.
func (b *base) readBlocks(p []byte, off int64) error {
	size := b.size.Load() // before the read, as that room is blanked before the size is raised
	err := readFull(b.file, p, off)
	if size > 0 && size < off+int64(len(p)) {
		clear(p[max(size-off, 0):])
	}
	return err
}

// readFull fills p from f at off, with zeroes beyond the end of the file.
func readFull(f io.ReaderAt, p []byte, off int64) error {
	n, err := f.ReadAt(p, off)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}
