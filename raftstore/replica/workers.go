package replica

import (
	"errors"
	"sync"
)

// workers take groups from the scheduler, and have the forgetter and the ingester do one step for each. The Set owns them and their
// goroutines. They guard nothing: a step runs with the work of its group locked.
type workers struct {
	s        *stores
	sched    *scheduler
	turns    chan struct{} // has one for each group that is worked on in the small lane
	ingester *ingester
	hooks    ingestHooks
}

// newWorkers returns Workers that are not started yet. bucket is nil if there is no bucket.
func newWorkers(s *stores, sched *scheduler, bucket *bucketView, policy *haste, opt ingestOptions, hooks ingestHooks) *workers {
	in := &ingester{s: s, opt: &opt, policy: policy, bucket: bucket, pool: &crew{size: opt.PoolSize, jobs: make(chan func())},
		locators: &books{byGroup: map[*group]*bucketBook{}}}
	return &workers{s: s, sched: sched, turns: make(chan struct{}, opt.SmallPoints), ingester: in, hooks: hooks}
}

// Start starts the goroutines in wg. They end when the store's context is cancelled and the scheduler is closed.
func (w *workers) Start(wg *sync.WaitGroup) {
	in := w.ingester
	for range in.pool.size - 1 {
		wg.Go(func() {
			w.s.LowerPriority()
			in.pool.serve(w.s.Ctx)
		})
	}
	for range in.opt.SmallPoints * waitersPerWorker {
		wg.Go(func() { w.work(small) })
	}
	for range in.opt.LargePoints {
		wg.Go(func() { w.work(large) })
	}
}

// Release frees what unfinished copies from a peer still hold. It must be called after the goroutines have ended.
func (w *workers) Release(groups []*group) {
	for _, g := range groups {
		w.ingester.locators.close(g)
	}
}

// work takes the groups of a lane in turn until the set is closed.
func (w *workers) work(l lane) {
	w.s.LowerPriority()
	for g := w.sched.Next(l); g != nil; g = w.sched.Next(l) {
		t := w.takeTurn(l)
		var more bool
		var next lane
		g.Exclusive(func() { more, next = w.step(g, t) })
		t.leave()
		w.sched.Done(g, more, next)
	}
}

// step does one piece of work, for which it has the turn t, and reports whether there is more, and in which lane. One worker at a time is
// in it.
func (w *workers) step(g *group, t *turn) (more bool, next lane) {
	if w.s.Ctx.Err() != nil {
		return false, small
	}
	if err := w.hooks.Forget(g); err != nil {
		w.s.Opt.Logger.Error("replica: forget points", "group", g.ID(), "err", err)
	}
	e, base, state := g.Next()
	if state != queueReady {
		if state == queueEmpty {
			w.ingester.locators.close(g)
		}
		return false, small
	}
	p, err := w.ingester.ingest(w.s.Ctx, g, t, e, base)
	if errors.Is(err, errLarge) {
		return true, large
	}
	if err == nil {
		if more = g.MarkIngested(e, p); !more {
			w.ingester.locators.close(g)
		}
		if p != nil {
			w.s.MarkIndexUsed()
			w.hooks.Ingested(g.ID())
			if t.lane == large {
				w.hooks.Compact() // it may have been stored in a hurry
			}
		}
		return more, small
	}
	w.ingester.locators.closeIfLost(g)
	if w.s.Ctx.Err() == nil {
		g.MarkFailed(e, err)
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
