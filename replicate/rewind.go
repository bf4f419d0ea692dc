package replicate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

const (
	rewindReads = 16   // concurrent reads; most are only a few blocks long
	leavesAhead = 2048 // minimum number of leaves per request, since changes tend to cluster
)

// RetainedPoint is a point that the provider keeps, with its volumes.
type RetainedPoint struct {
	Point   ident.Point
	Volumes []chain.VolumeState
}

// RetainedPointOf converts the provider's description of a point to a RetainedPoint.
func RetainedPointOf(m *rpc.PointInfo) (k RetainedPoint, err error) {
	if k.Point, err = rpc.ToPoint(m.GetPoint()); err == nil {
		k.Volumes, err = toVolumes(m.GetVolumes())
	}
	return k, err
}

// Changed returns all ranges in which a volume of size bytes differs between the point since and the later one, p.
func Changed(ctx context.Context, c Changes, since, p ident.Point, v ident.VolumeID, size int64) ([]target.Range, error) {
	var all []target.Range
	for off := int64(0); off < size; {
		ranges, end, err := c.Changes(ctx, since, p, v, off)
		if err != nil {
			return nil, err
		}
		if end <= off {
			return nil, fmt.Errorf("%w: changes of volume %s from %d on end at %d", rpc.ErrBadRequest, v, off, end)
		}
		all, off = append(all, ranges...), end
	}
	return all, nil
}

// LiveVolume is the part of intercept.Volume that a Rewind uses to read the live content.
type LiveVolume interface {
	Size() int64
	DataFrom(off, end int64) int64
	Inspect(p []byte, off int64) error
}

// Rewind computes the writes that revert a volume to its content at a point. Nothing else may write to the volume
// meanwhile. The methods must not be called concurrently.
type Rewind struct {
	Content Content
	Volume  LiveVolume
	Point   ident.Point
	Was     chain.VolumeState // the volume at Point; must not be larger than Volume, whose remainder is zeroed

	// Write is called for each write of n bytes at off, one call at a time and in any order. n is at most 1 MiB. If data
	// is nil, the range is to be zeroed.
	Write  func(off, n int64, data []byte) error
	Report func(done, total int64) // bytes

	writing sync.Mutex
	first   int64       // block number of leaves[0]
	leaves  []leaf.Leaf // the leaves of Point that were fetched last
}

// Within reverts only the given ranges, which must consist of whole blocks. now is the volume's current state hash. It
// returns ErrStateMismatch if the result would not have the point's state hash, which means that other ranges differ too.
func (r *Rewind) Within(ctx context.Context, ranges []target.Range, now leaf.State) error {
	err := r.compare(ctx, ranges, func(block uint64, have, want leaf.Leaf) { now = now.Replace(r.Was.Volume, block, have, want) })
	return cmp.Or(err, r.checkState(now))
}

// All compares and reverts the whole volume. It needs neither a list of changes nor the current state hash.
func (r *Rewind) All(ctx context.Context) error {
	var sum leaf.State
	err := r.compare(ctx, []target.Range{{Len: r.Volume.Size()}}, func(block uint64, _, want leaf.Leaf) { sum = sum.Replace(r.Was.Volume, block, 0, want) })
	return cmp.Or(err, r.checkState(sum))
}

func (r *Rewind) checkState(s leaf.State) error {
	if s != r.Was.State {
		return fmt.Errorf("%w: volume %s would have state %s, point %s has %s", ErrStateMismatch, r.Was.Name, s, r.Point, r.Was.State)
	}
	return nil
}

// compare fetches and writes the blocks that differ within ranges. It calls seen for every block, but may skip blocks
// that are holes on both sides.
func (r *Rewind) compare(ctx context.Context, ranges []target.Range, seen func(block uint64, have, want leaf.Leaf)) error {
	var done, total int64
	for _, x := range ranges {
		total += x.Len
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(rewindReads)
	remote := &PointView{ctx, r.Content, r.Point, r.Was.Volume, r.Was.Size}
	var end int64 // of the current range, in bytes
	comparison := blockdiff.Comparison{
		Point: func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
			return r.pointLeaves(ctx, remote, first, count, blockdiff.Blocks(end))
		},
		Other:       r.liveLeaves(),
		BatchBlocks: readBytesMax / leaf.BlockSize,
		Visit: func(first int64, want, have []leaf.Leaf) error {
			for i := range want {
				seen(uint64(first)+uint64(i), have[i], want[i])
			}
			for at, run := range blockdiff.Runs(want, have) {
				reads.Go(func() error { return r.fetch(ctx, (first+at)*leaf.BlockSize, run) })
			}
			return nil
		},
		Skip: func(off, end int64) int64 {
			if off/leaf.BlockSize < r.first+int64(len(r.leaves)) || !blockdiff.AllZero(r.leaves) {
				return 0 // ask only when the prefetched leaves are used up and were all zero
			}
			return remote.holeBlocks(off, r.Volume.DataFrom(off, end))
		},
		Progress: func(n int64) {
			done += n
			r.Report(done, total)
		},
	}
	for _, x := range ranges {
		end = x.Off + x.Len
		if err := comparison.Run(ctx, x.Off, end); err != nil {
			return cmp.Or(reads.Wait(), err)
		}
	}
	return reads.Wait()
}

// pointLeaves returns n leaves of the point, starting at block first. It prefetches leaves towards block end.
func (r *Rewind) pointLeaves(ctx context.Context, remote *PointView, first, n, end int64) ([]leaf.Leaf, error) {
	if first < r.first || first+n > r.first+int64(len(r.leaves)) {
		leaves, err := remote.Leaves()(ctx, first, min(max(end-first, leavesAhead), leavesAtOnce))
		if err != nil {
			return nil, err
		}
		r.first, r.leaves = first, leaves
	}
	return r.leaves[first-r.first:][:n], ctx.Err()
}

// liveLeaves returns the source of the live volume's leaves. A damaged range counts as different, so that it is rewritten.
func (r *Rewind) liveLeaves() blockdiff.Source {
	size := r.Volume.Size()
	hashed := blockdiff.Hashed(r.Volume.Inspect, size, make([]byte, readBytesMax))
	return func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		if end := min((first+count)*leaf.BlockSize, size); r.Volume.DataFrom(first*leaf.BlockSize, end) == end {
			return make([]leaf.Leaf, count), nil
		}
		leaves, err := hashed(ctx, first, count)
		if err != nil && damaged(err) {
			return nil, blockdiff.ErrUnreadable
		}
		return leaves, err
	}
}

// fetch reads one run of blocks from the point, verifies them against want and passes them to Write.
func (r *Rewind) fetch(ctx context.Context, off int64, want []leaf.Leaf) error {
	n := min(int64(len(want))*leaf.BlockSize, r.Volume.Size()-off)
	var data []byte
	if want[0] != 0 {
		got, err := r.Content.ReadPoint(ctx, r.Point, r.Was.Volume, off, int(min(n, r.Was.Size-off)))
		if err != nil {
			return err
		}
		data = slices.Concat(got, leaf.ZeroPage[:int(n)-len(got)]) // the volume may have grown within its last block
		if err := blockdiff.Check(data, off, want); err != nil {
			return fmt.Errorf("%w: %w", rpc.ErrDamaged, err)
		}
	}
	r.writing.Lock()
	defer r.writing.Unlock()
	return r.Write(off, n, data)
}
