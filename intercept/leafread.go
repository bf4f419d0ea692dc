package intercept

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// LeafView is implemented by the views of an epoch.
type LeafView interface {
	View
	DataFrom(off, end int64) int64
	// Leaves fills dst with the leaves of the blocks from first on. A lost leaf is leaf.Bad. Where
	// the scheme is not the volume's own, the content is hashed.
	Leaves(scheme leaf.Scheme, dst []leaf.Leaf, first int64) error
	// ReadAvailable reads those of the blocks from first on that the gateway or the DiskReader has,
	// and reports which they are.
	ReadAvailable(p []byte, first int64) ([]bool, error)
	// LacksContent reports whether reads of some blocks fail with ErrGivenUp. That can also begin
	// after the call.
	LacksContent() bool
}

var _ LeafView = (*view)(nil)

// DiskReader reads the machine's disk of which a volume is the copy. It may return any content,
// because a block is used only if it matches its leaf. It must be safe for concurrent use.
type DiskReader func(volume ident.VolumeID, p []byte, off int64) error

// SetDiskReader sets where reads look for content that the group does not keep.
func (g *Group) SetDiskReader(r DiskReader) { g.content.disks.Store(&r) }

func (v *view) Leaves(scheme leaf.Scheme, dst []leaf.Leaf, first int64) error {
	v.pin.mu.RLock()
	defer v.pin.mu.RUnlock()
	if v.pin.released {
		return target.ErrClosed
	}
	clear(dst)
	return v.eachSent(first, v.blocksWithin(first, len(dst)), func(from, to int) error {
		return v.pin.content.leaves(v.pin.stack, v.base, scheme, dst[from:to], first+int64(from), &v.pin.pastPoint)
	})
}

// eachSent calls visit for each run of the n blocks from first on that the first sync does not
// hide. from and to count from first.
func (v *view) eachSent(first int64, n int, visit func(from, to int) error) error {
	off := first * leaf.BlockSize
	if v.unknown {
		return &target.MediumError{Off: off, Len: int64(n) * leaf.BlockSize, Err: errLostMap}
	}

	for at := 0; at < n; {
		hidden, end, ok := v.unsent.Next(off+int64(at)*leaf.BlockSize, off+int64(n)*leaf.BlockSize)
		if !ok {
			return visit(at, n)
		}
		if to := int((hidden - off) / leaf.BlockSize); at < to {
			if err := visit(at, to); err != nil {
				return err
			}
		}
		at = int(alignUp(end-off) / leaf.BlockSize)
	}

	return nil
}

func (v *view) ReadAvailable(p []byte, first int64) ([]bool, error) {
	v.pin.mu.RLock()
	defer v.pin.mu.RUnlock()

	if v.pin.released {
		return nil, target.ErrClosed
	}

	clear(p)
	found := slices.Repeat([]bool{true}, len(p)/leaf.BlockSize)
	err := v.eachSent(first, v.blocksWithin(first, len(found)), func(from, to int) error {
		run, err := v.pin.content.readAvailable(v.pin.stack, v.base, p[from*leaf.BlockSize:to*leaf.BlockSize], first+int64(from), &v.pin.pastPoint)
		copy(found[from:], run)
		return err
	})
	return found, err
}

// blocksWithin returns how many of the n blocks from first on begin before the end of the volume.
func (v *view) blocksWithin(first int64, n int) int {
	return int(max(0, min(int64(n), alignUp(v.size)/leaf.BlockSize-first)))
}

// Leaves fills dst with the current leaves of the blocks from first on. A block that must be
// written again, because its leaf is lost or it is Wanted, gets leaf.Bad. Where the scheme is not
// the volume's own, the content is hashed.
func (v *Volume) Leaves(scheme leaf.Scheme, dst []leaf.Leaf, first int64) error {
	g := v.group
	st := g.stacks.pin()
	defer g.stacks.unpin(st)

	if err := v.check(0, 0); err != nil {
		return fmt.Errorf("leaves of volume %q: %w", v.name, err)
	}
	if err := g.content.leaves(st, v.base, scheme, dst, first, nil); err != nil {
		return fmt.Errorf("leaves of volume %q: %w", v.name, err)
	}

	wanted, _ := g.wanted.ranges(v.number, first*leaf.BlockSize, (first+int64(len(dst)))*leaf.BlockSize, len(dst))
	for _, r := range wanted {
		for off := r.Off; off < r.End(); off += leaf.BlockSize {
			dst[off/leaf.BlockSize-first] = leaf.Bad
		}
	}

	return nil
}

func leafOrBad(e leaf.Entry) leaf.Leaf {
	if l, known := e.Leaf(); known {
		return l
	}
	return leaf.Bad
}

// leaves is like read for the leaves of whole blocks. It hashes only the blocks that have no stored
// leaf in the scheme.
func (c *contentReader) leaves(st *stack, b *base, scheme leaf.Scheme, dst []leaf.Leaf, first int64, at *pastPoint) error {
	entries, err := b.entriesIn(scheme, first, len(dst), at)
	if err != nil {
		return err
	}

	for _, l := range st.layers {
		if written := l.volume(b.number); written != nil && len(dst) > 0 {
			for _, e := range written.get().Append(nil, first*leaf.BlockSize, (first+int64(len(dst)))*leaf.BlockSize) {
				clear(entries[e.Off/leaf.BlockSize-first : alignUp(e.End())/leaf.BlockSize-first])
			}
		}
	}

	block := make([]byte, leaf.BlockSize)
	for i, e := range entries {
		dst[i] = leafOrBad(e)
		if e.Bad() {
			b.leavesLost.Store(true)
		}
		if e.Known {
			continue
		}

		off := (first + int64(i)) * leaf.BlockSize
		p := b.withinSize(block, off)
		if err := c.read(st, b, p, off, at); err == nil {
			dst[i] = scheme.Of(first+int64(i), p)
		} else if !IsUnavailable(err) {
			return err
		}
	}

	return nil
}

// withinSize shortens p, a buffer for offset off, to the end of the volume.
func (b *base) withinSize(p []byte, off int64) []byte {
	if size := b.size.Load(); size > 0 {
		return p[:max(0, min(int64(len(p)), size-off))]
	}
	return p
}

// entriesAt returns the entries that n blocks of the base had at a point, or their current ones if
// at is nil.
func (b *base) entriesAt(first int64, n int, at *pastPoint) ([]leaf.Entry, error) {
	entries := make([]leaf.Entry, n)
	if err := b.leaves.Load(entries, first); err != nil || at == nil {
		return entries, err
	}

	at.shadows.reading.RLock()
	defer at.shadows.reading.RUnlock()

	for _, s := range slices.Backward(*at.shadows.chain.Load()) { // after the base, as in readWhole
		f := s.file(b.number)
		if s.end < at.end || f == nil {
			continue
		}
		err := f.leaves.Scan(first, first+int64(n), func(block int64, e leaf.Entry) bool {
			entries[block-first] = e
			return true
		})
		if err != nil {
			return nil, err
		}
	}

	return entries, nil
}

// readAvailable implements LeafView.ReadAvailable.
func (c *contentReader) readAvailable(st *stack, b *base, p []byte, first int64, at *pastPoint) ([]bool, error) {
	scheme, leaves := b.hashing().Scheme, make([]leaf.Leaf, len(p)/leaf.BlockSize)
	if err := c.leaves(st, b, scheme, leaves, first, at); err != nil {
		return nil, err
	}

	clear(p)
	if disk := c.disks.Load(); disk != nil && slices.ContainsFunc(leaves, func(l leaf.Leaf) bool { return l != 0 }) {
		_ = (*disk)(b.id, b.withinSize(p, first*leaf.BlockSize), first*leaf.BlockSize) // the leaves show what was read
	}

	found := make([]bool, len(leaves))
	for i, l := range leaves {
		block, off := p[i*leaf.BlockSize:][:leaf.BlockSize], (first+int64(i))*leaf.BlockSize
		if l == 0 {
			clear(block)
		}
		found[i] = l != leaf.Bad && (scheme.Of(first+int64(i), block) == l || c.read(st, b, b.withinSize(block, off), off, at) == nil)
	}

	return found, nil
}

// readOrRecover is like read, but asks the DiskReader for the content that the group does not keep.
func (c *contentReader) readOrRecover(st *stack, b *base, p []byte, off int64, at *pastPoint) error {
	if err := c.read(st, b, p, off, at); !errors.Is(err, ErrNotKept) {
		return err
	}
	skip := off % leaf.BlockSize
	blocks := make([]byte, alignUp(skip+int64(len(p))))
	found, err := c.readAvailable(st, b, blocks, off/leaf.BlockSize, at)
	if err != nil || slices.Contains(found, false) {
		return cmp.Or(err, ErrNotKept)
	}
	copy(p, blocks[skip:])
	return nil
}
