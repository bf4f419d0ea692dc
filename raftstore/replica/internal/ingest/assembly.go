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

// assembly replays the journal up to one point, and adds that point between two stored ones.
type assembly struct {
	*Backfiller
	g      *group.Group
	number uint64
	commit *chain.Commit // nil if only the journal knows it
	owner  ident.UUID    // of the pins
	report func(Progress)

	// fallback stores the point if the journal cannot supply it. It may be nil.
	fallback func(context.Context, *assembly) error

	before *store.Point // the stored point to start from; nil if there is none
	next   *index.Point // nil if the point is stored already, and is therefore before
}

// run stores the point, and leaves it pinned. The caller must call release, also after an error.
func (a *assembly) run(ctx context.Context) (out Assembled, err error) {
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return out, ctx.Err()
	}

	a.g.Exclusive(func() { err = a.pinNeighbours() })
	if err != nil {
		return out, err
	}

	out, err = a.fromJournal(ctx)
	notInJournal := errors.Is(err, journal.ErrAbsent) || errors.Is(err, journal.ErrDamaged)
	if notInJournal && a.fallback != nil {
		err = a.fallback(ctx, a)
	}

	a.s.NoteDamage(err)
	a.g.Pin(a.owner, []uint64{a.number})
	return out, err
}

// release lets the point be forgotten, unless the cluster retains it.
func (a *assembly) release() {
	a.g.Unpin(a.owner)
	a.g.Recheck(a.number)
}

// pinNeighbours sets before and next. The caller holds the work lock, so that they cannot be
// forgotten before they are pinned.
func (a *assembly) pinNeighbours() error {
	pins := []uint64{a.number}
	before, err := a.s.Index.Points.Point(a.g.ID(), a.number)
	if store.IsNoPoint(err) {
		before, a.next, err = a.s.Index.Neighbours(a.g.ID(), a.number)
	}
	if err != nil {
		return store.MapNoPoint(err)
	}
	if a.next != nil {
		pins = append(pins, a.next.Number)
	}

	if before != nil {
		pins = append(pins, before.Number)
		a.before, err = store.NewPoint(before)
	}

	a.g.Pin(a.owner, pins)
	return err
}

func (a *assembly) fromJournal(ctx context.Context) (out Assembled, err error) {
	if a.before == nil {
		return out, journal.ErrAbsent
	}

	r, err := a.journal.OpenReplay(a.before, a.number)
	if err != nil {
		return out, err
	}
	defer r.Close()

	out = Assembled{Commit: a.before.Commit, Time: r.Point.Time}
	out.Machine, out.HasMachine = r.Machine()
	if a.next == nil {
		return out, nil
	}

	o, err := newOverlay(a.s, a.journal, a.before)
	if err != nil {
		return out, err
	}
	defer o.close()

	c, err := a.replay(ctx, r, o)
	if err != nil {
		return out, err
	}
	if a.commit != nil && c.Point() != a.commit.Point() {
		return out, journal.ErrAbsent
	}

	out.Commit = c.Encode()
	return out, a.insert(ctx, o, c)
}

// replay decodes all commits of r into the overlay, and returns the last one.
func (a *assembly) replay(ctx context.Context, r *journal.Replay, o *overlay) (*chain.Commit, error) {
	last, previous := a.before.Decoded, a.before.Point.Point
	progress := Progress{Total: r.Point.Bytes}
	for {
		a.report(progress)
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

		err = a.opt.Decode(ctx, r.Pack, o.target(c))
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

func (a *assembly) insert(ctx context.Context, o *overlay, c *chain.Commit) error {
	// The base of the record is the preceding number. With any other, a rebuild would derive the
	// later points from that base.
	p := &index.Point{Point: c.Point(), Number: a.number, Base: a.number - 1, Commit: c.Encode()}
	for _, v := range c.Volumes {
		p.Volumes = append(p.Volumes, index.Volume{ID: v.Volume, Size: v.Size})
	}
	n := &inserter{s: a.s, g: a.g, journal: a.journal, overlay: o, commit: c, point: p}
	n.report = func(done, total int64) { a.report(Progress{Storing: true, Done: done, Total: total}) }
	var before *index.Point
	if a.before != nil {
		before = a.before.Point
	}
	return n.run(ctx, before, a.next)
}
