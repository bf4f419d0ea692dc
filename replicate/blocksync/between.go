package blocksync

import (
	"context"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Include has a range compared although it has not changed. If the disk differs there, Apply
// returns ErrMismatch.
func (c *Changes) Include(off, n int64) {
	c.blocks.AddRange(uint64(off/leaf.BlockSize), uint64(blockdiff.Blocks(off+n)))
}

// Ranges returns the bytes of the blocks in a volume of the given size.
func (c *Changes) Ranges(size int64) (set ranges.Set) {
	for r := range (&Difference{size: size}).rangesOf(&c.blocks) {
		set.Add(r.Off, r.Len)
	}
	return set
}

// CompareChanges is like CompareSince for changes that the caller has listed.
func (s *Source) CompareChanges(ctx context.Context, disk SparseReader, changes *Changes) (*Difference, error) {
	return s.difference(ctx, disk, changes, func(int64) {})
}

// Prefetch passes the first limit bytes of the data in d to store, one call at a time. store may
// change the data, but not keep it. Prefetch returns the ranges among them that have no good copy.
func (s *Source) Prefetch(ctx context.Context, d *Difference, limit int64, store func(data []byte, off int64)) (lost ranges.Set, err error) {
	var mu sync.Mutex
	dst := Destination{Size: s.size}
	dst.Write = func(off, _ int64, data []byte) error {
		mu.Lock()
		defer mu.Unlock()
		store(data, off)
		return nil
	}

	dst.Lost = func(x target.Range, _ leaf.Leaf) error {
		mu.Lock()
		defer mu.Unlock()
		lost = append(lost, x)
		return nil
	}

	fetchers, fetching := s.newPipeline(ctx)
	for blocks := range batches(&d.data, readBlocks) {
		limit -= sizeOf(blocks, s.size)
		batch := func() error {
			_, err := s.writeData(fetching, dst, blocks)
			return err
		}
		if limit < 0 || !fetchers.start(fetching, batch) {
			break
		}
	}

	if err := fetchers.workers.Wait(); err != nil {
		return nil, err
	}
	return ranges.Union(lost), ctx.Err()
}
