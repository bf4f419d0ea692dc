package gc

import (
	"context"
	"errors"
	"time"
)

// repackPacks limits the packs that are recompressed before the Compactor checks for mostly dead packs again, which free more
// space.
const repackPacks = 64

// repack rewrites packs that were stored fast with full compression, once nothing has been stored fast for Options.RepackAfter.
// It returns the delay until the next call, or 0 if nothing is left. With a bucket it does nothing, because the upload
// recompresses the blocks.
func (c *Compactor) repack(ctx context.Context) (again time.Duration, err error) {
	if c.s.Opt.HasBucket {
		return 0, nil
	}
	if wait := c.UntilIdle(); wait > 0 {
		return wait, nil
	}
	loose, err := c.s.Index.Packs.Loose()
	if err != nil {
		return 0, err
	}
	var due []uint32
	for _, no := range loose {
		live := c.s.Index.Packs.Usage(no).Live
		if live == 0 || live == c.stuck[no] || c.s.Packs.Size(no) == 0 || len(due) == repackPacks {
			continue
		}
		if !c.s.Packs.Closed(no) {
			err, again = errors.Join(err, c.s.Packs.Finish(no)), c.opt.RepackAfter
		}
		if c.s.Packs.Closed(no) {
			due = append(due, no)
		}
	}
	if err = errors.Join(err, c.compactAll(ctx, due, func() bool { return c.UntilIdle() <= 0 })); err != nil {
		return c.opt.RepackAfter, err
	}
	if len(due) > 0 {
		again = time.Millisecond
	} else if again == 0 {
		c.policy.ClearBacklog()
	}
	return again, nil
}

// UntilIdle returns how much of Options.RepackAfter has yet to pass before recompression may start.
func (c *Compactor) UntilIdle() time.Duration {
	return c.opt.RepackAfter - c.policy.IdleFor()
}
