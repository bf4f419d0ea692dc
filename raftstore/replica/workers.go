package replica

import (
	"errors"

	"github.com/weirstor/weir/intercept/ident"
)

// workers take groups from the scheduler, and have the forgetter and the ingester do one step for each. The Set owns them and their
// goroutines. They guard nothing: a step runs with the work of its group locked.
type workers struct {
	s         *stores
	sched     *scheduler
	turns     chan struct{} // has one for each group that is worked on in the small lane
	ingester  *ingester
	forgetter *forgetter
	compactor *compactor
	ingested  func(ident.GroupID) // tells the disks of a newer point
}

// work takes the groups of a lane in turn until the set is closed.
func (w *workers) work(l lane) {
	w.s.opt.lowerPriority()
	for g := w.sched.next(l); g != nil; g = w.sched.next(l) {
		t := w.takeTurn(l)
		var more bool
		var next lane
		g.exclusive(func() { more, next = w.step(g, t) })
		t.leave()
		w.sched.done(g, more, next)
	}
}

// step does one piece of work, for which it has the turn t, and reports whether there is more, and in which lane. One worker at a time is
// in it.
func (w *workers) step(g *group, t *turn) (more bool, next lane) {
	if w.s.ctx.Err() != nil {
		return false, small
	}
	if err := w.forgetter.step(g); err != nil {
		w.s.opt.Logger.Error("replica: forget points", "group", g.id, "err", err)
	}
	e, base, state := g.next()
	if state != queueReady {
		if state == queueEmpty {
			w.ingester.books.close(g)
		}
		return false, small
	}
	p, err := w.ingester.ingest(w.s.ctx, g, t, e, base)
	if errors.Is(err, errLarge) {
		return true, large
	}
	if err == nil {
		if more = g.ingested(e, p); !more {
			w.ingester.books.close(g)
		}
		if p != nil {
			w.s.noteIndexUsed()
			w.ingested(g.id)
			if t.lane == large {
				w.compactor.signal() // it may have been stored in a hurry
			}
		}
		return more, small
	}
	w.ingester.books.closeIfLost(g)
	if w.s.ctx.Err() == nil {
		g.failed(e, err)
	}
	return false, small
}

// waitersPerWorker is how many groups, for each that is worked on, may wait until what was written for them is on
// stable storage. Those that wait together share their fdatasyncs.
const waitersPerWorker = 16

// turn is the right to work on a group. Not safe for concurrent use.
type turn struct {
	lane  lane
	turns chan struct{}
}

// takeTurn waits until there is memory for another small point. The large lane has no more workers than it has memory for.
func (w *workers) takeTurn(l lane) *turn {
	if l == large {
		return &turn{lane: l}
	}
	w.turns <- struct{}{}
	return &turn{l, w.turns}
}

// leave lets another one work, once.
func (t *turn) leave() {
	if t.turns != nil {
		<-t.turns
		t.turns = nil
	}
}
