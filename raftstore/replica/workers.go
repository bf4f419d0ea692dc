package replica

import "github.com/weirstor/weir/intercept/ident"

// workers take groups from the scheduler, and have the forgetter and the ingester do one step for each. The Set owns them and their
// goroutines. They guard nothing: a step runs with the work of its group locked.
type workers struct {
	s         *stores
	sched     *scheduler
	turns     chan struct{} // has one for each group that is worked on
	ingester  *ingester
	forgetter *forgetter
	ingested  func(ident.GroupID) // tells the disks of a newer point
}

// work takes groups in turn until the set is closed.
func (w *workers) work() {
	w.s.opt.lowerPriority()
	for g := w.sched.next(); g != nil; g = w.sched.next() {
		t := w.takeTurn()
		more := w.step(g, t)
		t.leave()
		w.sched.done(g, more)
	}
}

// step does one piece of work, for which it has the turn t, and reports whether there is more. One worker at a time is
// in it.
func (w *workers) step(g *group, t *turn) (more bool) {
	g.work.Lock()
	defer g.work.Unlock()
	if w.s.ctx.Err() != nil {
		return false
	}
	if err := w.forgetter.step(g); err != nil {
		w.s.opt.Logger.Error("replica: forget points", "group", g.id, "err", err)
	}
	g.mu.Lock()
	if len(g.queue) == 0 || g.timer != nil {
		idle := len(g.queue) == 0
		g.mu.Unlock()
		if idle {
			g.closeBook()
		}
		return false
	}
	e, base := g.queue[0], g.newest
	g.mu.Unlock()
	p, err := w.ingester.ingest(w.s.ctx, g, t, e, base)
	if err == nil {
		if more = g.ingested(e, p); !more {
			g.closeBook()
		}
		if p != nil {
			w.s.noteIndexUsed()
			w.ingested(g.id)
		}
		return more
	}
	g.leaveLostBook()
	if w.s.ctx.Err() == nil {
		g.failed(e, err)
	}
	return false
}

// waitersPerWorker is how many groups, for each that is worked on, may wait until what was written for them is on
// stable storage. Those that wait together share their fdatasyncs.
const waitersPerWorker = 16

// turn is the right to work on a group. Not safe for concurrent use.
type turn struct{ turns chan struct{} }

// takeTurn waits until fewer than Options.Workers work.
func (w *workers) takeTurn() *turn {
	w.turns <- struct{}{}
	return &turn{w.turns}
}

// leave lets another one work, once.
func (t *turn) leave() {
	if t.turns != nil {
		<-t.turns
		t.turns = nil
	}
}
