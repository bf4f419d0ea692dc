package blocksync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/readahead"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// ErrMismatch means that a destination does not have the point's content after the differences were
// written.
var ErrMismatch = errors.New("the disk does not match the state hash of the recovery point")

// Destination is a copy of a volume that is made equal to a Source. Its functions are called
// concurrently, for different blocks.
type Destination struct {
	Size     int64                           // bytes; at least that of the Source, beyond which it is zeroed
	DataFrom func(off, end int64) int64      // as in SparseReader
	Read     func(p []byte, off int64) error // after a target.MediumError, the range counts as different
	Leaves   blockdiff.Source                // the stored leaves in the Source's scheme, if any; Read may then be nil

	// Write stores n bytes at off, at most blockdiff.RunBytesMax. It may change data, which is nil
	// for zeroes, but not keep it.
	Write func(off, n int64, data []byte) error

	// Lost replaces Write for a block of which the provider has only the leaf. If Lost is nil, such
	// a block causes rpc.ErrDamaged.
	Lost func(block target.Range, want leaf.Leaf) error

	// Progress receives the number of further bytes that were written or found equal, one call at a
	// time.
	Progress func(n int64)
}

// Sync writes the blocks in which dst differs from s. It compares only the changes, or everything
// if changes is nil. The written content is verified only at the end, so it must not be used after
// an error. ErrMismatch may mean that the changes were incomplete.
func (s *Source) Sync(ctx context.Context, dst Destination, changes *Changes) error {
	return s.transfer(ctx, dst, func(ctx context.Context, write func(*Difference)) error { return s.compare(ctx, dst, changes, write) })
}

// transfer writes the differences while find produces them, and checks the state hash of the
// result.
func (s *Source) transfer(ctx context.Context, dst Destination, find func(ctx context.Context, write func(*Difference)) error) error {
	var mu sync.Mutex
	var state leaf.State
	finished := func(part leaf.State, n int64) {
		mu.Lock()
		defer mu.Unlock()
		state = state.Plus(part)
		if n > 0 {
			dst.Progress(n)
		}
	}

	writers, writing := s.newPipeline(ctx)
	start := func(set *roaring64.Bitmap, write func(context.Context, Destination, []int64) (leaf.State, error)) {
		for blocks := range batches(set, readBlocks) {
			started := writers.start(writing, func() error {
				part, err := write(writing, dst, blocks)
				if err == nil {
					finished(part, sizeOf(blocks, dst.Size))
				}
				return err
			})
			if !started {
				return
			}
		}
	}

	err := find(writing, func(d *Difference) {
		finished(d.state, d.equal)
		start(&d.zero, writeZeroes)
		start(&d.data, s.writeData)
	})
	if err = cmp.Or(writers.workers.Wait(), err, ctx.Err()); err == nil && state != s.state {
		return fmt.Errorf("%w: found %v, want %v", ErrMismatch, state, s.state)
	}
	return err
}

// pipeline fetches and stores as many batches at a time as the line needs.
type pipeline struct {
	window  *readahead.Window
	workers *errgroup.Group
}

// newPipeline also returns a context that ends when a batch fails.
func (s *Source) newPipeline(ctx context.Context) (pipeline, context.Context) {
	workers, ctx := errgroup.WithContext(ctx)
	return pipeline{s.Pool().NewWindow(s.Received), workers}, ctx
}

// start waits until the window admits a batch, and starts it. It returns false if ctx ends first.
func (p pipeline) start(ctx context.Context, batch func() error) bool {
	release, err := p.window.Acquire(ctx, RangeBytesMax) // even a short batch takes a whole buffer
	if err != nil {
		return false
	}

	p.workers.Go(func() error {
		defer release()
		return batch()
	})
	return true
}

func writeZeroes(_ context.Context, dst Destination, blocks []int64) (state leaf.State, err error) {
	for _, x := range pieces(blocks, dst.Size) {
		if err := dst.Write(x.Off, x.Len, nil); err != nil {
			return state, err
		}
	}
	return state, nil
}

// writeData returns the share of the blocks in the state hash.
func (s *Source) writeData(ctx context.Context, dst Destination, blocks []int64) (state leaf.State, err error) {
	buf := newBatchBuffer()
	data := buf[:len(blocks)*leaf.BlockSize]
	err = s.ReadBlocks(ctx, data, blocks)
	if errors.Is(err, rpc.ErrDamaged) && dst.Lost != nil {
		buf.release() // or each level of the bisection would hold one
		return s.salvage(ctx, dst, blocks)
	}
	defer buf.release()

	if err != nil {
		return state, err
	}

	for i, b := range blocks {
		state = state.Replace(s.volume, uint64(b), 0, s.scheme.Of(b, blockdiff.Block(data, i)))
	}

	for at, x := range pieces(blocks, dst.Size) {
		if err := dst.Write(x.Off, x.Len, data[at:][:x.Len]); err != nil {
			return state, err
		}
	}

	return state, nil
}

// salvage is writeData for a batch that has damaged blocks, which it finds by bisection.
func (s *Source) salvage(ctx context.Context, dst Destination, blocks []int64) (state leaf.State, err error) {
	if len(blocks) == 1 {
		runs := runsOf(blocks)
		want, err := s.leaves(ctx, runs)
		if err != nil {
			return state, err
		}
		return state.Replace(s.volume, uint64(blocks[0]), 0, want[0]), dst.Lost(bytesOf(runs[0], dst.Size), want[0])
	}

	for half := range slices.Chunk(blocks, (len(blocks)+1)/2) {
		part, err := s.writeData(ctx, dst, half)
		if err != nil {
			return state, err
		}
		state = state.Plus(part)
	}

	return state, nil
}
