package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
)

// Progress is the state of an assembly.
type Progress struct {
	Storing     bool  // false while the changes are replayed
	Done, Total int64 // bytes of the present phase
}

// Assembled is a point of the journal that is in the index.
type Assembled struct {
	Commit []byte // canonical encoding
	Time   int64

	HasMachine bool // false if the journal has lost the machine definition
	Machine    string
}

// backfill adds one point between two stored ones.
type backfill struct {
	*Backfiller
	g      *group.Group
	number uint64
	commit *chain.Commit // nil if only the journal knows it; a peer cannot be asked then
	owner  ident.UUID    // of the pins
	report func(Progress)

	before *store.Point // the stored point to start from; nil if there is none
	next   *index.Point // nil if the point is stored already, and is therefore before
}

// run stores the point, and leaves it pinned. The caller must call release, also after an error.
func (b *backfill) run(ctx context.Context) (out Assembled, err error) {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return out, ctx.Err()
	}

	b.g.Exclusive(func() { err = b.pinNeighbours() })
	if err != nil {
		return out, err
	}

	out, err = b.fromJournal(ctx)
	notInJournal := errors.Is(err, journal.ErrAbsent) || errors.Is(err, journal.ErrDamaged)
	if notInJournal && b.commit != nil {
		err = b.fromPeer(ctx)
	}

	b.s.NoteDamage(err)
	b.g.Pin(b.owner, []uint64{b.number})
	return out, err
}

// release lets the point be forgotten, unless the cluster retains it.
func (b *backfill) release() {
	b.g.Unpin(b.owner)
	b.g.Recheck(b.number)
}

// pinNeighbours sets before and next. The caller holds the work lock, so that they cannot be
// forgotten before they are pinned.
func (b *backfill) pinNeighbours() error {
	pins := []uint64{b.number}
	before, err := b.s.Index.Points.Point(b.g.ID(), b.number)
	if store.IsNoPoint(err) {
		before, b.next, err = b.s.Index.Neighbours(b.g.ID(), b.number)
	}
	if err != nil {
		return store.MapNoPoint(err)
	}
	if b.next != nil {
		pins = append(pins, b.next.Number)
	}

	if before != nil {
		pins = append(pins, before.Number)
		b.before, err = store.NewPoint(before)
	}

	b.g.Pin(b.owner, pins)
	return err
}

func (b *backfill) fromJournal(ctx context.Context) (out Assembled, err error) {
	if b.before == nil {
		return out, journal.ErrAbsent
	}

	r, err := b.journal.OpenReplay(b.before, b.number)
	if err != nil {
		return out, err
	}
	defer r.Close()

	out = Assembled{Commit: b.before.Commit, Time: r.Point.Time}
	out.Machine, out.HasMachine = r.Machine()
	if b.next == nil {
		return out, nil
	}

	o, err := newOverlay(b.s, b.before)
	if err != nil {
		return out, err
	}
	defer o.close()

	c, err := b.replay(ctx, r, o)
	if err != nil {
		return out, err
	}
	if b.commit != nil && c.Point() != b.commit.Point() {
		return out, journal.ErrAbsent
	}

	out.Commit = c.Encode()
	return out, b.insert(ctx, o, c)
}

// replay decodes all commits of r into the overlay, and returns the last one.
func (b *backfill) replay(ctx context.Context, r *journal.Replay, o *overlay) (*chain.Commit, error) {
	last, previous := b.before.Decoded, b.before.Point.Point
	progress := Progress{Total: r.Point.Bytes}
	for {
		b.report(progress)
		c, changed, err := r.Next()
		if errors.Is(err, io.EOF) {
			return last, nil
		}
		if err != nil {
			return nil, err
		}
		if c.Previous != previous {
			return nil, r.Reject(fmt.Errorf("it builds on %v instead of %v", c.Previous, previous))
		}
		if err := o.begin(c); err != nil {
			return nil, err
		}

		err = b.opt.Decode(ctx, r.Pack, o.target(c))
		if errors.Is(err, codec.ErrCorrupt) && !errors.Is(err, journal.ErrDamaged) {
			err = r.Reject(err)
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return nil, err
		}

		o.finish()
		last, previous = c, c.Point()
		progress.Done += changed
	}
}

func (b *backfill) fromPeer(ctx context.Context) error {
	if b.next == nil {
		return nil
	}
	if b.opt.Peer == nil {
		return store.ErrNoReplica
	}

	o, err := newOverlay(b.s, b.before)
	if err != nil {
		return err
	}
	defer o.close()

	if err := o.begin(b.commit); err != nil {
		return err
	}

	for _, v := range b.commit.Volumes {
		c := &comparison{
			to:    o,
			v:     &newVolume{id: v.Volume, size: v.Size},
			peer:  b.opt.Peer,
			point: b.commit.Point(),
			log:   b.s.Opt.Logger,
		}

		if old := o.next[v.Volume].base; old != nil {
			c.v.old, c.v.oldSize = old, old.Size()
			c.since = b.before.Point.Point
		}

		if err := c.run(ctx); err != nil {
			return fmt.Errorf("copy volume %s of point %v: %w", v.Volume, c.point, err)
		}
	}

	o.finish()
	return b.insert(ctx, o, b.commit)
}

func (b *backfill) insert(ctx context.Context, o *overlay, c *chain.Commit) error {
	// The base of the record is the preceding number. With any other, a rebuild would derive the
	// later points from that base.
	p := &index.Point{Point: c.Point(), Number: b.number, Base: b.number - 1, Commit: c.Encode()}
	for _, v := range c.Volumes {
		p.Volumes = append(p.Volumes, index.Volume{ID: v.Volume, Size: v.Size})
	}
	n := &inserter{s: b.s, g: b.g, overlay: o, commit: c, point: p}
	n.report = func(done, total int64) { b.report(Progress{Storing: true, Done: done, Total: total}) }
	var before *index.Point
	if b.before != nil {
		before = b.before.Point
	}
	return n.run(ctx, before, b.next)
}
