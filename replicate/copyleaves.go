package replicate

import (
	"context"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
)

// Similar finds local versions of the volumes of a restore without content, so that only the leaves
// that differ cross the link.
type Similar interface {
	// Find returns a version of v. It may have any size and content, and may fail.
	Find(v intercept.OriginVolume) (_ blocksync.Local, ok bool)
}

// similarTo returns the leaves with which the provider's are compared to fill dst, the destination
// of v.
func (s *IncrementalRestore) similarTo(v intercept.OriginVolume, dst blocksync.Destination) blocksync.Local {
	own := blocksync.Local{Size: v.Size, Leaves: dst.Leaves, DataFrom: dst.DataFrom}
	if s.opt.Similar == nil {
		return own
	}

	similar, ok := s.opt.Similar.Find(v)
	if !ok {
		return own
	}

	padded := blockdiff.Padded(similar.Leaves, similar.Size)
	return blocksync.Local{
		Size:     v.Size,
		DataFrom: func(off, end int64) int64 { return dst.DataFrom(off, similar.DataFrom(off, end)) }, // an earlier attempt may have left data
		Leaves: func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
			if leaves, err := padded(ctx, first, count); err == nil {
				return leaves, nil
			}
			return make([]leaf.Leaf, count), ctx.Err()
		},
	}
}

// copyLeaves gives dst, which is volume number i, the leaves of source without its content.
func (s *IncrementalRestore) copyLeaves(ctx context.Context, source *blocksync.Source, similar blocksync.Local, i int, dst blocksync.Destination) error {
	return source.Scan(ctx, blocksync.Comparison{Local: similar, Fetch: true}, func(b *blocksync.Batch) error {
		for from, to := range b.Runs() {
			have, err := dst.Leaves(ctx, b.Blocks[from], to-from)
			if err != nil {
				return err
			}

			for at, run := range blockdiff.Runs(b.Want[from:to], have) {
				if off := b.Blocks[from+at] * leaf.BlockSize; run[0] == 0 {
					err = dst.Write(off, min(int64(len(run))*leaf.BlockSize, dst.Size-off), nil)
				} else {
					err = s.into.StoreLeaves(i, off, run)
				}
				if err != nil {
					return err
				}
			}
		}

		dst.Progress(b.Bytes)
		return nil
	})
}
