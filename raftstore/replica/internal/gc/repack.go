package gc

import (
	"context"
	"errors"
	"time"
)

// repackPacks is how many packs are compressed again between two looks for packs that are mostly dead, which free more.
const repackPacks = 64

// repack empties packs that were written in a hurry, which compresses their blocks well, once there has been no hurry for
// Options.RepackAfter. It returns when it is to be called again; 0: nothing is left. Blocks that go to a bucket are compressed again
// on their way.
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

// UntilIdle is what is left of Options.RepackAfter.
func (c *Compactor) UntilIdle() time.Duration {
	return c.opt.RepackAfter - c.policy.IdleFor()
}
