package blocksync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// ErrMismatch means that a disk does not have the point's content after the differences were written.
var ErrMismatch = errors.New("the disk does not match the state hash of the recovery point")

// Disk is the destination of a Source. Its methods are called concurrently, for different blocks.
type Disk interface {
	SparseReader
	WriteAt(p []byte, off int64) error
	Zero(off, n int64) error
	Flush() error
}

// KnownLost returns the bytes of d that the provider is known to have lost. Apply may find more.
func (s *Source) KnownLost(ctx context.Context, d *Difference) (lost ranges.Set, err error) {
	reply, err := s.extents(ctx, &rpc.PointExtentsRequest{Lost: true})
	var known ranges.Set
	for _, x := range reply.GetLost() {
		known.Add(x.GetOffset(), x.GetLength())
	}
	if len(known) == 0 {
		return nil, err
	}
	for r := range d.Ranges() {
		for _, x := range known.Within(r.Off, r.Len) {
			lost.Add(x.Off, x.Len)
		}
	}
	return lost, nil
}

// Apply writes the differences to the disk that was compared, reads them back, and flushes them. It writes zeroes in place of the
// bytes that have no good copy, and returns their ranges. progress is called with the size of each batch, one call at a time.
func (s *Source) Apply(ctx context.Context, disk Disk, d *Difference, progress func(n int64)) (lost ranges.Set, err error) {
	var mu sync.Mutex
	state := d.state
	verified := func(write func(context.Context, Disk, []int64) (loss, error)) func(context.Context, []int64) error {
		return func(ctx context.Context, blocks []int64) error {
			before, err := s.hash(disk, blocks)
			if err != nil {
				return err
			}
			l, err := write(ctx, disk, blocks)
			if err != nil {
				return err
			}
			after, err := s.hash(disk, blocks)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			state, lost = state.Plus(s.replace(blocks, before, after)).Plus(l.state), append(lost, l.ranges...)
			progress(int64(len(blocks)) * leaf.BlockSize)
			return nil
		}
	}
	if err := inParallel(ctx, batches(&d.zero, compareBlocks), verified(s.writeZeroes)); err != nil {
		return nil, err
	}
	if err := inParallel(ctx, batches(&d.data, readBlocks), verified(s.writeData)); err != nil {
		return nil, err
	}
	if state != s.state {
		return nil, fmt.Errorf("%w: found %v, want %v", ErrMismatch, state, s.state)
	}
	return ranges.Union(lost), disk.Flush()
}

// loss describes the bytes of a batch that were replaced by zeroes.
type loss struct {
	ranges []target.Range
	state  leaf.State // the difference that this makes to the state hash
}

func (s *Source) writeZeroes(_ context.Context, disk Disk, blocks []int64) (loss, error) {
	for _, run := range runsOf(blocks) {
		x := bytesOf(run, s.size)
		if err := disk.Zero(x.Off, x.Len); err != nil {
			return loss{}, fmt.Errorf("zeroing %d bytes at %d: %w", x.Len, x.Off, err)
		}
	}
	return loss{}, nil
}

func (s *Source) writeData(ctx context.Context, disk Disk, blocks []int64) (l loss, err error) {
	data, err := s.salvage(ctx, blocks, &l)
	if err != nil {
		return l, err
	}
	for i, b := range blocks {
		block := blockdiff.Block(data, i)
		for at, n := poison.Find(s.volume, block); n > 0; at, n = poison.Find(s.volume, block) {
			poisoned := leaf.Of(block)
			clear(block[at : at+n])
			l.state = l.state.Replace(s.volume, uint64(b), leaf.Of(block), poisoned)
			l.ranges = append(l.ranges, target.Range{Off: b*leaf.BlockSize + int64(at), Len: int64(n)})
		}
	}
	for off, p := range s.pieces(blocks, data) {
		if err := disk.WriteAt(p, off); err != nil {
			return l, fmt.Errorf("writing %d bytes at %d: %w", len(p), off, err)
		}
	}
	return l, nil
}

// salvage is like content, but returns zeroes for the damaged blocks, which it finds by bisection and adds to l.
func (s *Source) salvage(ctx context.Context, blocks []int64, l *loss) ([]byte, error) {
	data, err := s.content(ctx, blocks)
	if !errors.Is(err, rpc.ErrDamaged) {
		return data, err
	}
	if len(blocks) == 1 {
		want, err := s.leaves(ctx, runsOf(blocks))
		l.state, l.ranges = l.state.Replace(s.volume, uint64(blocks[0]), 0, want[0]), append(l.ranges, bytesOf(runsOf(blocks)[0], s.size))
		return make([]byte, leaf.BlockSize), err
	}
	for half := range slices.Chunk(blocks, (len(blocks)+1)/2) {
		part, err := s.salvage(ctx, half, l)
		if err != nil {
			return nil, err
		}
		data = append(data, part...)
	}
	return data, nil
}
