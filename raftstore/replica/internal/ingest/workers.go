package ingest

import (
	"errors"
	"sync"

	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/compression"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Workers take groups from the scheduler, and have the forgetter and the ingester do one step for each. The Set owns them and their
// goroutines. They guard nothing: a step runs with the work of its group locked.
type Workers struct {
	s        *store.Store
	sched    *group.Scheduler
	turns    chan struct{} // has one for each group that is worked on in the small lane
	ingester *ingester
	hooks    Hooks
}

// NewWorkers returns Workers that are not started yet. bucket is nil if there is no bucket.
func NewWorkers(s *store.Store, sched *group.Scheduler, bucket *cloud.Objects, policy *compression.Policy, opt Options, hooks Hooks) *Workers {
	in := &ingester{s: s, opt: &opt, policy: policy, bucket: bucket, pool: &workerPool{size: opt.PoolSize, jobs: make(chan func())},
		locators: &locators{byGroup: map[*group.Group]*cloud.Locator{}}}
	return &Workers{s: s, sched: sched, turns: make(chan struct{}, opt.SmallPoints), ingester: in, hooks: hooks}
}

// Start starts the goroutines in wg. They end when the store's context is cancelled and the scheduler is closed.
func (w *Workers) Start(wg *sync.WaitGroup) {
	in := w.ingester
	for range in.pool.size - 1 {
		wg.Go(func() {
			w.s.LowerPriority()
			in.pool.serve(w.s.Ctx)
		})
	}
	for range in.opt.SmallPoints * WaitersPerWorker {
		wg.Go(func() { w.work(group.Small) })
	}
	for range in.opt.LargePoints {
		wg.Go(func() { w.work(group.Large) })
	}
}

// Release frees what unfinished copies from a peer still hold. It must be called after the goroutines have ended.
func (w *Workers) Release(groups []*group.Group) {
	for _, g := range groups {
		w.ingester.locators.close(g)
	}
}

// work takes the groups of a lane in turn until the set is closed.
func (w *Workers) work(l group.Lane) {
	w.s.LowerPriority()
	for g := w.sched.Next(l); g != nil; g = w.sched.Next(l) {
		t := w.takeTurn(l)
		var more bool
		var next group.Lane
		g.Exclusive(func() { more, next = w.step(g, t) })
		t.leave()
		w.sched.Done(g, more, next)
	}
}

// step does one piece of work, for which it has the turn t, and reports whether there is more, and in which lane. One worker at a time is
// in it.
func (w *Workers) step(g *group.Group, t *turn) (more bool, next group.Lane) {
	if w.s.Ctx.Err() != nil {
		return false, group.Small
	}
	if err := w.hooks.Forget(g); err != nil {
		w.s.Opt.Logger.Error("replica: forget points", "group", g.ID(), "err", err)
	}
	e, base, state := g.Next()
	if state != group.QueueReady {
		if state == group.QueueEmpty {
			w.ingester.locators.close(g)
		}
		return false, group.Small
	}
	p, err := w.ingester.ingest(w.s.Ctx, g, t, e, base)
	if errors.Is(err, errLarge) {
		return true, group.Large
	}
	if err == nil {
		if more = g.MarkIngested(e, p); !more {
			w.ingester.locators.close(g)
		}
		if p != nil {
			w.s.MarkIndexUsed()
			w.hooks.Ingested(g.ID())
			if t.lane == group.Large {
				w.hooks.Compact() // it may have been stored in a hurry
			}
		}
		return more, group.Small
	}
	w.ingester.locators.closeIfLost(g)
	if w.s.Ctx.Err() == nil {
		g.MarkFailed(e, err)
	}
	return false, group.Small
}

// WaitersPerWorker is how many groups, for each that is worked on, may wait until what was written for them is on
// stable storage. Those that wait together share their fdatasyncs.
const WaitersPerWorker = 16

// turn is the right to work on a group. Not safe for concurrent use.
type turn struct {
	lane  group.Lane
	turns chan struct{}
}

// takeTurn waits until there is memory for another small point. The large lane has no more workers than it has memory for.
func (w *Workers) takeTurn(l group.Lane) *turn {
	if l == group.Large {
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
