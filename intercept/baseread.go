package intercept

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target"
)

// errLeaf means that a block of the base differs from the data that was last written to it.
var errLeaf = errors.New("content does not match its leaf")

// baseScratch holds the reusable buffers for one read of the base.
type baseScratch struct {
	edge    []byte
	entries []leaf.Entry
}

var basePool = sync.Pool{New: func() any { return new(baseScratch) }}

// baseReadMax limits the size of a single read, and with it the size of the scratch buffers.
const baseReadMax = 1 << 20

// pastPoint selects an earlier point at which to read the base. Blocks that were destaged since
// then come from shadows.
type pastPoint struct {
	shadows *shadows
	end     ident.Seq
	hole    atomic.Pointer[hole] // the most recently found hole
}

// hole is an unallocated range in the file of a base.
type hole struct {
	of       *base
	off, end int64
}

// read reports which of n blocks have changed since the point and, if data is not nil, replaces
// them in data with their old content. kept is nil if at is nil or there are no shadows.
func (at *pastPoint) read(data []byte, volume uint32, first int64, n int) (kept []bool, err error) {
	if at == nil || len(*at.shadows.chain.Load()) == 0 {
		return nil, nil
	}
	kept = make([]bool, n)
	return kept, at.shadows.read(data, volume, first, at.end, kept)
}

// read fills p with the content at off and verifies it against the leaves. Ranges beyond the end of
// the file read as zeroes. If at is not nil, blocks that have changed since that point are read
// from its shadows.
func (b *base) read(p []byte, off int64, at *pastPoint) error {
	for len(p) > 0 {
		n := int(min(int64(len(p)), baseReadMax-off%baseReadMax))
		err := b.readSome(p[:n], off, at, nil)
		if errors.Is(err, errLeaf) { // the block may have been in the middle of an update
			b.writing.Lock()
			err = b.readSome(p[:n], off, at, b.partial)
			b.writing.Unlock()
		}

		if isDamage(err) && !errors.Is(err, ErrGivenUp) {
			b.writing.Lock()
			if b.repairFromPartner(off, n) {
				err = b.readSome(p[:n], off, at, b.partial)
			}
			b.writing.Unlock()
		}

		if err != nil {
			return err
		}

		p, off = p[n:], off+int64(n)
	}

	return nil
}

// readSome reads a range of at most baseReadMax bytes. If h is not nil, a block that a failed
// destage left partly written is accepted, provided that the bytes which the layer does not
// overwrite are intact.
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

// readWhole reads whole blocks, starting at block number first. entries receives their leaf table
// entries.
func (b *base) readWhole(data []byte, entries []leaf.Entry, first int64, at *pastPoint, h *partialBlocks) error {
	shadowed := func(into []byte) bool { // an error is reported by the second read below
		kept, err := at.read(into, b.number, first, len(entries))
		return err == nil && kept != nil && !slices.Contains(kept, false)
	}

	if len(data) >= holeMin && shadowed(nil) && shadowed(data) { // a long run is often entirely in a shadow
		return nil
	}
	if err := b.loadLeaves(entries, first, at); err != nil {
		return readError(err, "leaves", first*leaf.BlockSize, len(data))
	}
	if err := b.content(data, first*leaf.BlockSize, entries, at); err != nil {
		return err
	}

	// Read the shadows after the base. A block that is in no shadow now had not been overwritten
	// when it was read.
	kept, err := at.read(data, b.number, first, len(entries))
	if err != nil {
		return err
	}
	return b.check(data, entries, first, kept, h)
}

// loadLeaves fills entries for a read of content. Packaging reads a point in many small parts,
// whose leaves may come from memory. A read of the current content uses the file, so that hosts and
// scrubbing find damage in the table.
func (b *base) loadLeaves(entries []leaf.Entry, first int64, at *pastPoint) error {
	if at != nil {
		return b.leaves.LoadCached(entries, first)
	}
	return b.leaves.Load(entries, first)
}

// check verifies whole blocks, starting at block number first, against their entries. It ignores
// the blocks that are set in skip.
func (b *base) check(data []byte, entries []leaf.Entry, first int64, skip []bool, h *partialBlocks) error {
	for i := range entries {
		block := data[i*leaf.BlockSize : (i+1)*leaf.BlockSize]
		if skip != nil && skip[i] {
			continue
		}

		number := first + int64(i)
		if b.matches(entries[i], number, block) || h.verifies(b, number, block, entries[i]) {
			continue
		}
		return b.mismatch(number)
	}

	return nil
}

// mismatch returns the error for a block that does not match its leaf.
func (b *base) mismatch(block int64) error {
	return &target.MediumError{
		Off: block * leaf.BlockSize,
		Len: leaf.BlockSize,
		Err: fmt.Errorf("%w (base of volume %s)", errLeaf, b.id),
	}
}

// holeMin is the smallest run of zeroes for which a host's read first checks for a hole. A volume
// that is being filled for the first time consists of holes, and caching their zero pages would
// cost more than all other work on them. A read of a point checks at any length, because the kernel
// would also read ahead into the hole, and the result of the check serves the next reads.
const holeMin = 64 << 10

// content reads whole blocks from the file at off; expected holds their leaves. It checks for a
// hole only if all the leaves are zero, because that check waits for writers to the file, and a
// host's read should not.
func (b *base) content(p []byte, off int64, expected []leaf.Entry, at *pastPoint) error {
	worthChecking := at != nil || len(p) >= holeMin
	if worthChecking && !slices.ContainsFunc(expected, mayHoldData) && b.inHole(off, off+int64(len(p)), at) {
		clear(p)
		return nil
	}
	if err := b.readBlocks(p, off); err != nil {
		return readError(err, "base", off, len(p))
	}
	return nil
}

// inHole reports whether [off, end) is a hole in the file. If at is not nil, the hole is cached for
// all reads of that point. A read may rely on the result only for blocks whose leaves are zero,
// because a block that is written later gets a different leaf.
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

// readBlocks reads whole blocks from the file and zeroes the bytes beyond the volume's end, where
// an extended image may hold arbitrary data.
func (b *base) readBlocks(p []byte, off int64) error {
	size := b.size.Load() // load before reading: Resize zeroes the new range before it raises the size
	err := b.readFile(p, off)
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

// Reading a bad sector fails with EIO, as does reading a block whose file system checksum is wrong.
// Readers treat that like any other damage. However, a disk that is briefly offline also returns
// EIO. Destaging therefore marks an unreadable block as damaged only if no data can be lost that
// way (saveRun) or if the disk is known to be online (hasBadSectors, treatAsDamaged, logDamaged).
// Otherwise it retries.

// unreadable reports whether err may be caused by a bad sector.
func unreadable(err error) bool { return errors.Is(err, syscall.EIO) }

// retryRead calls read a few times while it fails with a possible bad sector, before a file is
// given up for that reason.
func retryRead(read func() error) error {
	err := read()
	for try := 1; try < 3 && unreadable(err); try++ {
		err = read()
	}
	return err
}

// readError wraps the error from reading n bytes at offset off of a volume. what names the file
// that was read.
func readError(err error, what string, off int64, n int) error {
	if unreadable(err) {
		return &target.MediumError{Off: off, Len: int64(n), Err: fmt.Errorf("%s: %w", what, err)}
	}
	return fmt.Errorf("%s at %d: %w", what, off, err)
}

// readFailuresMax is the number of destage attempts that must fail on a disk that is online, before
// an unreadable record of the log counts as damaged.
const readFailuresMax = 10

// logDamaged reports whether an error from reading the log means that the record's content is lost.
func (d *baseWriter) logDamaged(err error) bool {
	return wal.IsDamage(err) || unreadable(err) && d.readFailures >= readFailuresMax
}

// treatAsDamaged reports whether a partly overwritten block that cannot be read counts as damaged.
// The block is read twice, once for the redo file and once for the base, and both reads must fail.
// The redo file is synced between them, which shows that the group's disk is online. An adopted
// image may be on another disk, which is checked separately.
func (d *baseWriter) treatAsDamaged(b *base, block int64) bool {
	return (d.preparingRedo || slices.Contains(d.redo.blocks, redoBlock{
		number: b.number,
		block:  block,
		leaf:   leaf.Bad,
	})) &&
		(b.path == "" || d.hasBadSectors(b))
}

func (d *baseWriter) hasBadSectors(b *base) bool {
	return d.shadows.ledger.hasBadSectors(b, d.dir)
}
