package gc

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/replica/internal/group"
)

const (
	// repackPacks limits the packs that are recompressed before the Compactor checks for mostly
	// dead packs again, which free more space.
	repackPacks = 64

	// Lightly compressed packs stay as they are while they take at most one part in looseDivisor of
	// the free space.
	looseDivisor = 8

	// spaceCheckEvery is the interval at which the free space is checked while there are lightly
	// compressed packs.
	spaceCheckEvery = time.Minute

	// That check visits every such pack. A deleted point repeats it only after this multiple of the
	// time that it took.
	repackPause = 1000
)

// Repack applies full compression to lightly compressed packs if space is short and Postpone has
// not been called for Options.RepackAfter. It returns the delay until the next call, or 0 if
// nothing is left. With a bucket it does nothing, because the upload recompresses the blocks.
func (c *Compactor) Repack(ctx context.Context) (again time.Duration, err error) {
	if c.s.Opt.HasBucket {
		return 0, nil
	}
	if wait := c.UntilIdle(); wait > 0 {
		return wait, nil
	}

	loose, err := c.s.Index.Packs.Loose()
	if err != nil || len(loose) == 0 {
		return 0, err
	}
	if !c.spaceIsShort(loose) {
		return spaceCheckEvery, nil
	}

	var due []uint32
	for _, no := range loose {
		live := c.s.Index.Packs.Usage(no).Live
		if live == 0 || live == c.stuck[no] || c.s.PackStore.Size(no) == 0 || len(due) == repackPacks {
			continue
		}
		if !c.s.PackStore.Closed(no) {
			finishErr := c.s.PackStore.Finish(no)
			err = errors.Join(err, finishErr)
			again = c.opt.RepackAfter
		}
		if c.s.PackStore.Closed(no) {
			due = append(due, no)
		}
	}

	compactErr := c.compactAll(ctx, due, func() bool { return c.UntilIdle() <= 0 })
	if err = errors.Join(err, compactErr); err != nil {
		return c.opt.RepackAfter, err
	}
	if len(due) > 0 {
		again = time.Millisecond
	}
	return again, nil
}

// spaceIsShort reports whether recompressing the given packs is worth the processor time. It always
// is if a group has a quota, because the quota counts stored bytes.
func (c *Compactor) spaceIsShort(loose []uint32) bool {
	if c.opt.HasQuota != nil && slices.ContainsFunc(c.groups.All(), func(g *group.Group) bool { return c.opt.HasQuota(g.ID()) }) {
		return true
	}
	var bytes int64
	for _, no := range loose {
		bytes += c.s.PackStore.Size(no)
	}
	usage, err := c.s.Opt.FS.GetDiskUsage(c.s.Opt.Dir)
	return err != nil || bytes > (int64(min(usage.AvailBytes, 1<<62))-c.s.Opt.ReserveBytes)/looseDivisor
}

// Postpone delays recompression by Options.RepackAfter, so that it does not compete with a burst of
// large points.
func (c *Compactor) Postpone() {
	c.postponed.Store(new(time.Now()))
	c.s.NoteTransfer()
}

// UntilIdle returns how much of Options.RepackAfter has yet to pass before recompression may start.
func (c *Compactor) UntilIdle() time.Duration {
	at := c.postponed.Load()
	if at == nil {
		return 0
	}
	return c.opt.RepackAfter - time.Since(*at)
}
