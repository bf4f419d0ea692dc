package blocksync

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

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

// Apply writes the differences to the disk that was compared, flushes them, and reads them back. It writes zeroes in place of the
// bytes that have no good copy, and returns their ranges. progress is called with the size of each batch, one call at a time.
func (s *Source) Apply(ctx context.Context, disk Disk, d *Difference, progress func(n int64)) (lost ranges.Set, err error) {
	var mu sync.Mutex
	noteLost := func(x target.Range) {
		mu.Lock()
		defer mu.Unlock()
		lost = append(lost, x)
	}
	dst := s.destination(disk)
	written := &verifier{disk: disk, reader: dst}
	dst.Progress = progress
	dst.Write = func(off, n int64, data []byte) error {
		for at, length := poison.Find(s.volume, data); length > 0; at, length = poison.Find(s.volume, data) {
			clear(data[at:][:length])
			noteLost(target.Range{Off: off + int64(at), Len: int64(length)})
		}
		return written.write(ctx, off, n, data)
	}
	dst.Lost = func(x target.Range, _ leaf.Leaf) error {
		noteLost(x)
		return written.write(ctx, x.Off, x.Len, nil)
	}
	err = s.transfer(ctx, dst, func(_ context.Context, write func(*Difference)) error {
		write(d)
		return nil
	})
	if err == nil {
		err = written.verify(ctx, written.pending)
	}
	if err != nil {
		return nil, err
	}
	return ranges.Union(lost), nil
}

// verifyBlocks is the number of blocks that are written before they are read back: 256 MiB, whose list takes 1 MiB.
const verifyBlocks = 1 << 16

// verifier writes to a disk, and reads the blocks back in batches. That also shows a write that has destroyed an earlier one of its batch.
type verifier struct {
	disk   Disk
	reader Destination

	mu      sync.Mutex
	pending []writtenBlock
}

type writtenBlock struct {
	number int64
	leaf   leaf.Leaf
}

// write writes data, or zeroes if it is nil.
func (v *verifier) write(ctx context.Context, off, n int64, data []byte) (err error) {
	want := make([]leaf.Leaf, blockdiff.Blocks(n))
	if data == nil {
		err = v.disk.Zero(off, n)
	} else {
		want, err = appendLeaves(want[:0], data), v.disk.WriteAt(data, off)
	}
	if err != nil {
		return fmt.Errorf("writing %d bytes at %d: %w", n, off, err)
	}
	if batch := v.add(off/leaf.BlockSize, want); batch != nil {
		return v.verify(ctx, batch)
	}
	return nil
}

// add records written blocks. It returns the batch if they complete it.
func (v *verifier) add(first int64, leaves []leaf.Leaf) (batch []writtenBlock) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i, l := range leaves {
		v.pending = append(v.pending, writtenBlock{first + int64(i), l})
	}
	if len(v.pending) >= verifyBlocks {
		batch, v.pending = v.pending, nil
	}
	return batch
}

// verify flushes the disk, and reads a batch back.
func (v *verifier) verify(ctx context.Context, batch []writtenBlock) error {
	if err := v.disk.Flush(); err != nil {
		return err
	}
	slices.SortFunc(batch, func(a, b writtenBlock) int { return cmp.Compare(a.number, b.number) })
	readers, reading := errgroup.WithContext(ctx)
	readers.SetLimit(batchesInFlight)
	for part := range slices.Chunk(batch, readBlocks) {
		readers.Go(func() error {
			blocks := make([]int64, len(part))
			for i, b := range part {
				blocks[i] = b.number
			}
			have, err := v.reader.hash(reading, blocks)
			for i, l := range have {
				if l != part[i].leaf {
					return fmt.Errorf("%w: the block at %d differs from the one that was written", ErrMismatch, blocks[i]*leaf.BlockSize)
				}
			}
			return err
		})
	}
	return readers.Wait()
}
