package blocksync

import (
	"context"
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

// Disk is a destination that has no checksums of its own and cannot mark blocks as lost.
// Its methods are called concurrently, for different blocks.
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
	noteLost := func(x target.Range) {
		mu.Lock()
		defer mu.Unlock()
		lost = append(lost, x)
	}
	dst := s.destination(disk)
	dst.Progress = progress
	dst.Write = func(off, n int64, data []byte) error {
		for at, length := poison.Find(s.volume, data); length > 0; at, length = poison.Find(s.volume, data) {
			clear(data[at:][:length])
			noteLost(target.Range{Off: off + int64(at), Len: int64(length)})
		}
		return s.writeVerified(ctx, disk, off, n, data)
	}
	dst.Lost = func(x target.Range, _ leaf.Leaf) error {
		noteLost(x)
		return s.writeVerified(ctx, disk, x.Off, x.Len, nil)
	}
	err = s.transfer(ctx, dst, func(_ context.Context, write func(*Difference)) error {
		write(d)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return ranges.Union(lost), disk.Flush()
}

// writeVerified writes data, or zeroes if it is nil, and reads the range back.
func (s *Source) writeVerified(ctx context.Context, disk Disk, off, n int64, data []byte) (err error) {
	want := make([]leaf.Leaf, blockdiff.Blocks(n))
	if data == nil {
		err = disk.Zero(off, n)
	} else {
		want, err = appendLeaves(want[:0], data), disk.WriteAt(data, off)
	}
	if err != nil {
		return fmt.Errorf("writing %d bytes at %d: %w", n, off, err)
	}
	have, err := s.destination(disk).hash(ctx, sequence(off/leaf.BlockSize, blockdiff.Blocks(off+n)))
	if err == nil && !slices.Equal(have, want) {
		return fmt.Errorf("%w: the %d bytes at %d differ from those that were written", ErrMismatch, n, off)
	}
	return err
}
