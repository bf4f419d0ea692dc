package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target"
)

// Steps in which a point is copied from a peer.
const (
	copyLeaves = 1 << 16 // blocks whose leaves are compared at a time: 256 MiB of a volume
	copyRange  = 1 << 30 // of a volume described at a time, bytes
	copyHole   = 1 << 40 // the same at most, after ranges without data
	copyBytes  = 1 << 20 // content read at a time
)

// copyPoint takes in a point by comparing it, at a peer, with the newest point of this node: only blocks whose leaves
// differ are read. The points in between are never stored here.
func (in *ingester) copyPoint(ctx context.Context, g *group, t *turn, e Entry, p ident.Point, newest *stored) (*stored, error) {
	book, err := in.bookOf(ctx, g, newest)
	if err != nil {
		return nil, err
	}
	defer book.release()
	a, err := in.newAssembly(t.lane, e, p, newest, newest)
	if err != nil {
		return nil, err
	}
	a.book = book
	for _, v := range a.order {
		if err = a.copyVolume(ctx, v); err != nil {
			err = fmt.Errorf("copy volume %s of point %v: %w", v.id, p, err)
			break
		}
	}
	if err == nil {
		err = a.write()
	}
	if err == nil {
		err = a.verify()
	}
	if err != nil {
		return nil, errors.Join(err, a.abort())
	}
	return a.commit(t)
}

func (a *assembly) copyVolume(ctx context.Context, v *newVolume) error {
	for off, step := int64(0), int64(copyRange); off < v.size; {
		end := min(off+step, v.size)
		extents, err := a.s.opt.Peer.Extents(ctx, a.point, v.id, off, end-off)
		if err == nil {
			err = a.copyRange(ctx, v, off, end, extents)
		}
		if err != nil {
			return err
		}
		if off, step = end, min(4*step, copyHole); len(extents) > 1 || extents[0].Kind == target.Data {
			step = copyRange
		}
	}
	return nil
}

func (a *assembly) copyRange(ctx context.Context, v *newVolume, off, end int64, extents []target.Extent) (err error) {
	for _, x := range extents {
		if x.Off != off || x.Len <= 0 || x.Len > end-off {
			return fmt.Errorf("%w: extent %d+%d, expected from %d up to %d", target.ErrOutOfRange, x.Off, x.Len, off, end)
		}
		off += x.Len
		if x.Kind != target.Data {
			err = a.emit(codec.Chunk{Volume: v.id, Off: x.Off, Len: x.Len, Zero: true})
		} else {
			err = a.copyExtent(ctx, v, x)
		}
		if err != nil {
			return err
		}
	}
	if off != end {
		return fmt.Errorf("%w: extents end at %d, not %d", target.ErrOutOfRange, off, end)
	}
	return nil
}

// copyExtent compares the blocks that an extent touches.
func (a *assembly) copyExtent(ctx context.Context, v *newVolume, x target.Extent) error {
	first, last := uint64(x.Off/leaf.BlockSize), blockCount(x.Off+x.Len)
	for first < last {
		n := int(min(last-first, copyLeaves))
		theirs, err := a.s.opt.Peer.Leaves(ctx, a.point, v.id, first, n)
		if err != nil {
			return err
		}
		if len(theirs) != n {
			return fmt.Errorf("%w: %d leaves, asked for %d", target.ErrOutOfRange, len(theirs), n)
		}
		if err := a.copyDiffering(ctx, v, first, theirs); err != nil {
			return err
		}
		first += uint64(n)
	}
	return nil
}

// copyDiffering reads the runs of blocks whose leaves are not the ones that this node has.
func (a *assembly) copyDiffering(ctx context.Context, v *newVolume, first uint64, theirs []leaf.Leaf) error {
	mine, err := a.mine(v, first, len(theirs))
	if err != nil {
		return err
	}
	there, err := a.refer(v, first, theirs, mine)
	if err != nil {
		return err
	}
	same := func(i int) bool { return theirs[i] == mine[i] || there[i] }
	for i := 0; i < len(theirs); {
		if same(i) {
			i++
			continue
		}
		n := 1
		for i+n < len(theirs) && !same(i+n) && n < copyBytes/leaf.BlockSize {
			n++
		}
		if err := a.copyRun(ctx, v, first+uint64(i), theirs[i:i+n]); err != nil {
			return err
		}
		i += n
	}
	return nil
}

// mine returns this node's leaves, as if the volume had its new size.
func (a *assembly) mine(v *newVolume, first uint64, n int) ([]leaf.Leaf, error) {
	out := make([]leaf.Leaf, n)
	if v.old == nil {
		return out, nil
	}
	have := blockCount(v.oldSize)
	if v.size != v.oldSize && v.oldSize%leaf.BlockSize != 0 {
		have-- // the leaf of the short last block does not stand for the same bytes any more
	}
	if first >= have {
		return out, nil
	}
	known := make([]index.Block, min(uint64(n), have-first))
	err := v.old.leaves(first, known)
	for i := range known {
		out[i] = known[i].Leaf
	}
	return out, err
}

// copyRun reads a run of blocks and takes it in if it has the leaves that the peer told.
func (a *assembly) copyRun(ctx context.Context, v *newVolume, first uint64, theirs []leaf.Leaf) error {
	off := int64(first) * leaf.BlockSize
	n := min(int64(len(theirs))*leaf.BlockSize, v.size-off)
	b, err := a.s.opt.Peer.ReadPoint(ctx, a.point, v.id, off, int(n))
	if err != nil {
		return err
	}
	if int64(len(b)) != n {
		return fmt.Errorf("%w: %d bytes at %d, asked for %d", target.ErrOutOfRange, len(b), off, n)
	}
	for i, want := range theirs {
		at := i * leaf.BlockSize
		if got := leaf.Of(b[at:min(at+leaf.BlockSize, len(b))]); got != want {
			return medium(off+int64(at), leaf.BlockSize, fmt.Errorf("peer sent leaf %016x, told %016x", uint64(got), uint64(want)))
		}
	}
	return a.emit(codec.Chunk{Volume: v.id, Off: off, Len: n, Class: classify.LargeData, Data: b})
}
