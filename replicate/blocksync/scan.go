package blocksync

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
)

// Mode says how the provider obtains its leaves for a comparison. The values are part of the
// protocol.
type Mode uint32

// The modes.
const (
	Stored   Mode = iota // from its index
	Computed             // by reading and hashing its data
	Readable             // from its index, but a block that it cannot read matches no content
)

// Local is the gateway's side of a comparison.
type Local struct {
	Size     int64 // bytes; blocks beyond the end of the Source are compared with zeroes
	Leaves   blockdiff.Source
	DataFrom func(off, end int64) int64 // as in SparseReader; nil if the holes are unknown
	Reads    bool                       // Leaves reads the data, so that batches must be small
}

// leavesOf returns the leaves of ascending blocks.
func (l Local) leavesOf(ctx context.Context, blocks []int64) ([]leaf.Leaf, error) {
	leaves := make([]leaf.Leaf, 0, len(blocks))
	for _, x := range pieces(blocks, l.Size) {
		part, err := l.Leaves(ctx, x.Off/leaf.BlockSize, blockdiff.Blocks(x.Len))
		if err != nil {
			return nil, err
		}
		leaves = append(leaves, part...)
	}
	return leaves, nil
}

// Comparison describes a Scan.
type Comparison struct {
	Local
	Mode Mode
	Only *roaring64.Bitmap // the blocks to compare; nil: all, except for long holes that both sides have

	// Fetch asks for Batch.Want. The leaves of the blocks in Only are then fetched at once, because
	// most are expected to differ.
	Fetch bool

	// Confirm reads local content, and is called concurrently. If it is set, blocks that have equal
	// unkeyed leaves are compared with a key too.
	Confirm func(p []byte, off int64) error

	hash func(context.Context, []int64) ([]leaf.Leaf, error) // replaces Leaves, and is called concurrently
}

// Batch is the result of comparing some blocks.
type Batch struct {
	Blocks     []int64     // in ascending order
	Have, Want []leaf.Leaf // of Blocks, at the gateway and at the point; Want only with Comparison.Fetch
	Data, Zero []int64     // the blocks that differ, by their content at the point
	Bytes      int64       // of Blocks, and of the holes that were skipped since the previous batch

	// Damage is set in mode Computed if the provider has failed to read a block. Up to 4 MiB around
	// it are then listed in Data.
	Damage error
}

// Differs reports whether a block of the batch differs.
func (b *Batch) Differs(block int64) bool {
	_, data := slices.BinarySearch(b.Data, block)
	_, zero := slices.BinarySearch(b.Zero, block)
	return data || zero
}

// Runs divides Blocks into runs of consecutive blocks, and yields the index at which each begins
// and ends.
func (b *Batch) Runs() iter.Seq2[int64, int64] {
	return func(yield func(from, to int64) bool) {
		var at int64
		for _, run := range runsOf(b.Blocks) {
			if !yield(at, at+run.Len) {
				return
			}
			at += run.Len
		}
	}
}

// Scan finds the blocks in which a local volume differs from s, and passes them to visit in address
// order. It calls visit and the functions of c on the caller's goroutine, while the provider works
// on other batches.
func (s *Source) Scan(ctx context.Context, c Comparison, visit func(*Batch) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	workers, ctx := errgroup.WithContext(ctx)
	if err := s.scan(ctx, c, workers, visit); err != nil {
		if ctx.Err() != nil { // a worker may have the cause
			return cmp.Or(workers.Wait(), err)
		}
		cancel()
		_ = workers.Wait() // they were canceled
		return err
	}

	return workers.Wait()
}

func (s *Source) scan(ctx context.Context, c Comparison, workers *errgroup.Group, visit func(*Batch) error) (err error) {
	var pending []chan *Batch
	drain := func(keep int) (err error) {
		for ; err == nil && len(pending) > 0 && (len(pending) > keep || len(pending[0]) > 0); pending = pending[1:] {
			select {
			case b := <-pending[0]:
				err = visit(b)
			case <-ctx.Done():
			}
			err = cmp.Or(err, ctx.Err())
		}
		return err
	}

	for b := range s.plan(ctx, c) {
		if c.hash == nil {
			if b.Have, err = c.leavesOf(ctx, b.Blocks); err != nil {
				return err
			}
		}

		done := make(chan *Batch, 1)
		pending = append(pending, done)

		workers.Go(func() error {
			err := s.compareBatch(ctx, c, b)
			if err == nil {
				done <- b
			}
			return err
		})

		if err := drain(batchesInFlight - 1); err != nil {
			return err
		}
	}

	return drain(0)
}

// plan yields the batches of c with their Blocks and Bytes.
func (s *Source) plan(ctx context.Context, c Comparison) iter.Seq[*Batch] {
	return func(yield func(*Batch) bool) {
		if c.Only != nil {
			for blocks := range batches(c.Only, compareBlocks) {
				if !yield(&Batch{Blocks: blocks, Bytes: sizeOf(blocks, c.Size)}) {
					return
				}
			}
			return
		}

		most, holes := sumBlocks, holeFinder{source: s, local: c.Local}
		if confirms := c.Confirm != nil && !s.scheme.Keyed(); confirms || c.Reads || c.Mode != Stored {
			most = compareBlocks
		}
		if c.Mode == Readable {
			most = limitedBlocks
		}

		for next, end := int64(0), blockdiff.Blocks(c.Size); next < end; {
			b, first := new(Batch), next
			for probe := c.DataFrom != nil; next < end && len(b.Blocks) < most; {
				if probe {
					next, probe = holes.skip(ctx, next)
				}
				stop := min(next+int64(min(most, compareBlocks)), end)
				b.Blocks, next = append(b.Blocks, sequence(next, stop)...), stop
			}
			if b.Bytes = min(next*leaf.BlockSize, c.Size) - first*leaf.BlockSize; !yield(b) {
				return
			}
		}
	}
}

// holeFinder finds the long holes that both sides have, in address order.
type holeFinder struct {
	source *Source
	local  Local
	data   int64 // the offset at which the latest local hole ends
}

// skip returns the end of the hole at block first, or first. useful is false if it has asked the
// provider in vain.
func (h *holeFinder) skip(ctx context.Context, first int64) (next int64, useful bool) {
	off := first * leaf.BlockSize
	if h.data <= off {
		h.data = h.local.DataFrom(off, h.local.Size)
	}
	if h.data-off < compareBlocks*leaf.BlockSize {
		return first, true
	}
	next = h.source.DataFrom(ctx, off, h.data) / leaf.BlockSize
	return next, next > first
}

// compareBatch fills in the rest of b.
func (s *Source) compareBatch(ctx context.Context, c Comparison, b *Batch) (err error) {
	if c.hash != nil {
		if b.Have, err = c.hash(ctx, b.Blocks); err != nil {
			return err
		}
	}

	inside, _ := slices.BinarySearch(b.Blocks, blockdiff.Blocks(s.size))
	all := candidates{b.Blocks[:inside], b.Have[:inside]}
	switch {
	case c.Fetch:
		if b.Want, err = s.wanted(ctx, all, c.Only != nil); err == nil {
			b.Data, b.Zero = all.unlike(b.Want)
			b.Want = append(b.Want, make([]leaf.Leaf, len(b.Blocks)-inside)...)
		}
	case c.Mode == Stored:
		b.Data, b.Zero, err = s.differing(ctx, all.blocks, all.have)
	default:
		if b.Data, b.Zero, err = s.differingByReading(ctx, all, c.Mode); c.Mode == Computed && errors.Is(err, rpc.ErrDamaged) {
			b.Damage = err
			b.Data, b.Zero, err = s.differingAroundDamage(ctx, all)
		}
	}

	for i := inside; i < len(b.Blocks); i++ {
		if b.Have[i] != 0 {
			b.Zero = append(b.Zero, b.Blocks[i])
		}
	}

	if err != nil || c.Confirm == nil {
		return err
	}
	return s.addCollisions(ctx, b, Destination{Size: c.Size, Read: c.Confirm}.hash)
}
