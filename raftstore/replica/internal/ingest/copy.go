package ingest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target"
)

// The number of bytes of a volume for which one request asks the peer for extents.
const (
	copyRange = 1 << 30
	copyHole  = 1 << 40 // the upper limit, reached after ranges without data
)

// copyPoint ingests a point by comparing the peer's copy with this node's newest point, and
// fetching only the blocks whose leaves differ. The points in between are never stored here. If
// sound is set, the newest point is trusted, and only the ranges that the peer lists as changed
// since then are compared.
func (in *ingester) copyPoint(ctx context.Context, g *group.Group, t *turn, e group.Entry, newest *store.Point, sound bool) (*store.Point, error) {
	book, err := in.locatorOf(ctx, g, newest)
	if err != nil {
		return nil, err
	}
	defer book.Release()

	pb, err := in.newPointBuilder(t.lane, e, e.Commit.Point(), usableBase(newest, e.Commit), newest)
	if err != nil {
		return nil, err
	}

	pb.locator = book

	for _, v := range pb.order {
		c := &comparison{to: pb, v: v, peer: in.opt.Peer, point: pb.point, log: in.s.Opt.Logger}
		if v.old != nil {
			v.old = v.old.ForManyCalls()
		}
		if sound && v.old != nil {
			c.since = pb.base.Point.Point
		}
		if err = c.run(ctx); err != nil {
			err = fmt.Errorf("copy volume %s of point %v: %w", v.id, pb.point, err)
			break
		}
	}

	if err == nil {
		err = pb.write()
	}
	if err == nil {
		err = pb.verify()
	}
	if err != nil {
		return nil, errors.Join(err, pb.abort())
	}
	return pb.commit(t)
}

// usableBase returns the older point, or nil if a volume is smaller at c. That happens after a
// revert to a time before the volume grew, and the older point then cannot serve as a base.
func usableBase(older *store.Point, c *chain.Commit) *store.Point {
	if older == nil || slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool {
		was := older.Find(v.Volume)
		return was != nil && v.Size < was.Size
	}) {
		return nil
	}
	return older
}

// run copies the volume.
func (c *comparison) run(ctx context.Context) error {
	// A list of changes omits the converted blocks that have kept their content.
	span := c.v.converted()
	from := min(span.From*leaf.BlockSize, c.v.size)
	to := min(span.To*leaf.BlockSize, c.v.size)

	if err := c.changedContent(ctx, 0, from); err != nil {
		return err
	}
	if err := c.content(ctx, from, to); err != nil {
		return err
	}
	if err := c.changedContent(ctx, to, c.v.size); err != nil {
		return err
	}
	return c.flush(ctx)
}

// changedContent compares the bytes from off up to limit, or only those that have changed if the
// peer can list them.
func (c *comparison) changedContent(ctx context.Context, off, limit int64) (err error) {
	if peer, ok := c.peer.(ChangeLister); ok && !c.since.IsZero() {
		if off, err = c.changes(ctx, peer, off, limit); err != nil {
			return err
		}
	}
	return c.content(ctx, off, limit)
}

// changes compares the ranges that the peer lists as changed, and returns the offset up to which it
// got a list. The peer cannot give one if it no longer has this node's newest point.
func (c *comparison) changes(ctx context.Context, peer ChangeLister, off, limit int64) (int64, error) {
	for step := limit - off; off < limit; {
		end := min(off+step, limit)
		x, err := peer.Changes(ctx, c.point, c.since, c.v.id, off, end-off)
		if err != nil {
			c.log.Info("replica: no peer lists the changes of a point; all of it is compared", "point", c.point, "err", err)
			break
		}

		at := off
		for _, ch := range x.Changes {
			if ch.Off < at || ch.Len <= 0 || ch.Len > end-ch.Off {
				return 0, fmt.Errorf("%w: change %d+%d, expected from %d up to %d", target.ErrOutOfRange, ch.Off, ch.Len, at, end)
			}
			if !ch.Zero {
				unkeyed := max(ch.Off/leaf.BlockSize, c.v.scheme.Boundary)
				c.changed.AddRange(uint64(unkeyed), store.BlockCount(ch.Off+ch.Len))
			}
			if err := c.add(ctx, ch.Off, ch.Len, ch.Zero); err != nil {
				return 0, err
			}
			at = ch.Off + ch.Len
		}

		if x.Omitted == 0 {
			at = x.End
		}
		if at <= off || at > end {
			return 0, fmt.Errorf("%w: changes end at %d, asked for from %d up to %d", target.ErrOutOfRange, at, off, end)
		}

		// The peer examines the whole range even when it omits results, so keep the next range
		// close to the size that fitted this answer.
		off, step = at, 2*(at-off)
	}

	return off, nil
}

// content compares all of the peer's content from off up to limit.
func (c *comparison) content(ctx context.Context, off, limit int64) error {
	for step := int64(copyRange); off < limit; {
		end := min(off+step, limit)
		extents, err := c.peer.Extents(ctx, c.point, c.v.id, off, end-off)
		if err != nil {
			return err
		}

		for _, x := range extents {
			if x.Off != off || x.Len <= 0 || x.Len > end-off {
				return fmt.Errorf("%w: extent %d+%d, expected from %d up to %d", target.ErrOutOfRange, x.Off, x.Len, off, end)
			}
			if err := c.add(ctx, x.Off, x.Len, x.Kind != target.Data); err != nil {
				return err
			}
			off += x.Len
		}

		if off != end {
			return fmt.Errorf("%w: extents end at %d, not %d", target.ErrOutOfRange, off, end)
		}
		if step = min(4*step, copyHole); len(extents) > 1 || extents[0].Kind == target.Data {
			step = copyRange
		}
	}

	return nil
}

// add handles the next range that may differ. zero means that the range is known to be all zero at
// the peer.
func (c *comparison) add(ctx context.Context, off, n int64, zero bool) error {
	if zero {
		return c.to.emit(codec.Chunk{Volume: c.v.id, Off: off, Len: n, Zero: true})
	}
	return c.compare(ctx, uint64(off/leaf.BlockSize), store.BlockCount(off+n))
}
