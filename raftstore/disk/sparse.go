package disk

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// addSteps adds a run of blocks, rounded out to whole steps and clipped at block total. Calls must
// be in ascending order.
func addSteps(blocks *ranges.Set, first, count, total uint64) {
	from, to := first/stepBlocks*stepBlocks, min(total, (first+count+stepBlocks-1)/stepBlocks*stepBlocks)
	blocks.Add(int64(from), int64(to)-int64(from))
}

func blockCount(size int64) uint64 { return uint64((size + leaf.BlockSize - 1) / leaf.BlockSize) }

// pointBlocks returns the blocks in which a point may have nonzero data, rounded out to whole
// steps.
func pointBlocks(ctx context.Context, v Volume, c Content) (all ranges.Set, err error) {
	err = v.Changed(nil, c, func(first, count uint64) error {
		addSteps(&all, first, count, blockCount(c.Size()))
		return ctx.Err()
	})
	return all, err
}

// diskBlocks is pointBlocks for the first size bytes of the disk.
func (k *copier) diskBlocks(ctx context.Context, size int64) (all ranges.Set, err error) {
	err = k.backing.Data(target.Range{Len: size}, func(r target.Range) error {
		first := uint64(r.Off / leaf.BlockSize)
		addSteps(&all, first, blockCount(r.Off+r.Len)-first, blockCount(size))
		return ctx.Err()
	})
	return all, err
}

// occupied returns the blocks that a comparison of point c with the disk must read: all except
// those that are holes in both.
func (k *copier) occupied(ctx context.Context, v Volume, c Content) (ranges.Set, error) {
	point, err := pointBlocks(ctx, v, c)
	if err != nil {
		return nil, err
	}
	disk, err := k.diskBlocks(ctx, c.Size())
	return ranges.Union(point, disk), err
}

// content returns the nonzero blocks of a disk of size bytes. Unless all is set, it stops after the
// first step that has any.
func (k *copier) content(ctx context.Context, size int64, all bool) (out ranges.Set, err error) {
	blocks, err := k.diskBlocks(ctx, size)
	if err != nil {
		return nil, err
	}

	buf, done := withBuffer(stepBlocks * leaf.BlockSize)
	defer done()

	enough := errors.New("enough")
	err = eachStep(blocks, func(first, n uint64) error {
		if !all && len(out) > 0 {
			return enough
		}
		if err := k.job.step(ctx); err != nil {
			return err
		}
		if err := k.backing.ReadAt(buf[:n*leaf.BlockSize], int64(first)*leaf.BlockSize); err != nil {
			return err
		}

		for i := range n {
			if !leaf.IsZero(buf[i*leaf.BlockSize : (i+1)*leaf.BlockSize]) {
				out.Add(int64(first+i), 1)
			}
		}

		return nil
	})
	if errors.Is(err, enough) {
		err = nil
	}
	return out, err
}

// blanker is a Backing that may be able to zero a range without transferring the zeroes. blank
// reports whether it succeeded.
type blanker interface{ blank(off, n int64) bool }

// A call to blank cannot be interrupted, and some devices write out the zeroes internally. The
// first call therefore covers only blankBytesMin, and the length doubles as long as a call takes
// less than blankTime.
const (
	blankBytesMin = 256 << 20
	blankTime     = time.Second
)

// blankAround zeroes the first size bytes of the disk, except for the blocks in keep. It reports
// whether it succeeded.
func (k *copier) blankAround(ctx context.Context, keep ranges.Set, size int64) bool {
	off, step := int64(0), int64(blankBytesMin)
	for _, r := range append(slices.Clip(keep), target.Range{Off: int64(blockCount(size))}) {
		for end := min(r.Off*leaf.BlockSize, size); off < end; {
			n, began := min(step, end-off), time.Now()
			if ctx.Err() != nil || !k.backing.blank(off, n) {
				return false
			}
			if off += n; time.Since(began) >= blankTime {
				step = blankBytesMin
			} else if n == step {
				step *= 2
			}
		}

		off = r.End() * leaf.BlockSize
	}

	return true
}
