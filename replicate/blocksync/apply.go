package blocksync

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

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

// Apply writes the differences to the disk that was compared, flushes them, and reads them back. It
// writes zeroes in place of the bytes that have no good copy, and returns their ranges. progress is
// called with the size of each batch, one call at a time.
func (s *Source) Apply(ctx context.Context, disk Disk, d *Difference, progress func(n int64)) (lost ranges.Set, err error) {
	written := &verifier{disk: disk, scheme: s.scheme, reader: s.destination(disk)}
	lost, err = s.writeDifference(ctx, d, progress, func(off, n int64, data []byte) error { return written.write(ctx, off, n, data) })
	if err != nil {
		return nil, err
	}
	return lost, written.verify(ctx, written.pending)
}

// flushBytes is the interval at which Fill flushes, so that the storage writes while further blocks
// are fetched.
const flushBytes = 64 << 20

// Fill is like Apply for an image file that was just created. The blocks must have the point's
// state hash, but are not read back: such an image has no damaged metadata that could misplace
// them.
func (s *Source) Fill(ctx context.Context, disk Disk, d *Difference, progress func(n int64)) (lost ranges.Set, err error) {
	var written atomic.Int64
	lost, err = s.writeDifference(ctx, d, progress, func(off, n int64, data []byte) error {
		if err := writeTo(disk, off, n, data); err != nil || written.Add(n)%flushBytes >= n {
			return err
		}
		return disk.Flush()
	})
	if err != nil {
		return nil, err
	}
	return lost, disk.Flush()
}

// writeTo writes data, or zeroes if it is nil.
func writeTo(disk Disk, off, n int64, data []byte) (err error) {
	if data == nil {
		err = disk.Zero(off, n)
	} else {
		err = disk.WriteAt(data, off)
	}
	if err != nil {
		return fmt.Errorf("writing %d bytes at %d: %w", n, off, err)
	}
	return nil
}

// writeDifference passes the point's content of d to store, with zeroes in place of the lost bytes,
// and checks the state hash.
func (s *Source) writeDifference(ctx context.Context, d *Difference, progress func(n int64), store func(off, n int64, data []byte) error) (lost ranges.Set, err error) {
	var mu sync.Mutex
	noteLost := func(x target.Range) {
		mu.Lock()
		defer mu.Unlock()
		lost = append(lost, x)
	}

	dst := Destination{Size: s.size, Progress: progress}
	dst.Write = func(off, n int64, data []byte) error {
		for at, length := poison.Find(s.volume, data); length > 0; at, length = poison.Find(s.volume, data) {
			clear(data[at:][:length])
			noteLost(target.Range{Off: off + int64(at), Len: int64(length)})
		}
		return store(off, n, data)
	}

	dst.Lost = func(x target.Range, _ leaf.Leaf) error {
		noteLost(x)
		return store(x.Off, x.Len, nil)
	}

	err = s.transfer(ctx, dst, func(_ context.Context, write func(*Difference)) error {
		write(d)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return ranges.Union(lost), nil
}

// verifyBlocks is the number of blocks that are written before they are read back: 256 MiB, whose
// list takes 1 MiB.
const verifyBlocks = 1 << 16

// verifier writes to a disk, and reads the blocks back in batches. That also shows a write that has
// destroyed an earlier one of its batch.
type verifier struct {
	disk   Disk
	scheme leaf.Scheme
	reader Destination

	mu      sync.Mutex
	pending []writtenBlock
}

type writtenBlock struct {
	number int64
	leaf   leaf.Leaf
}

// write writes data, or zeroes if it is nil.
func (v *verifier) write(ctx context.Context, off, n int64, data []byte) error {
	want := make([]leaf.Leaf, blockdiff.Blocks(n))
	if data != nil {
		want = v.scheme.Append(want[:0], off/leaf.BlockSize, data)
	}
	if err := writeTo(v.disk, off, n, data); err != nil {
		return err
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
			have, err := v.reader.hash(reading, v.scheme, blocks)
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
