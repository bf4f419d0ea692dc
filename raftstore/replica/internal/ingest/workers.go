package ingest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Workers take groups from the scheduler and run one step for each: they forget expired points and
// ingest the next point. A step runs with the group's work lock held.
type Workers struct {
	s        *store.Store
	sched    *group.Scheduler
	turns    chan struct{} // semaphore for the groups that are active in the small lane
	ingester *ingester
	hooks    Hooks
}

// NewWorkers returns Workers that are not started yet. bucket is nil if there is no bucket.
func NewWorkers(s *store.Store, sched *group.Scheduler, bucket *cloud.Objects, j *journal.Journal, opt Options, hooks Hooks) *Workers {
	in := &ingester{
		s:        s,
		opt:      &opt,
		bucket:   bucket,
		journal:  j,
		pool:     &workerPool{size: opt.PoolSize, jobs: make(chan func())},
		locators: &locators{byGroup: map[*group.Group]*cloud.Locator{}},
	}
	return &Workers{s: s, sched: sched, turns: make(chan struct{}, opt.SmallPoints), ingester: in, hooks: hooks}
}

// Start starts the goroutines in wg. They end when the store's context is cancelled and the
// scheduler is closed.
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

// Release frees what unfinished copies from a peer still hold. It must be called after the
// goroutines have ended.
func (w *Workers) Release(groups []*group.Group) {
	for _, g := range groups {
		w.ingester.locators.close(g)
	}
}

// work processes the groups of a lane until the scheduler is closed.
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

// step forgets expired points and ingests at most one point. It reports whether the group has more
// work, and for which lane. The caller holds the turn t and the group's work lock.
func (w *Workers) step(g *group.Group, t *turn) (more bool, next group.Lane) {
	if w.s.Ctx.Err() != nil {
		return false, group.Small
	}
	if err := w.hooks.Forget(g); err != nil {
		w.s.Opt.Logger.Error("replica: cannot remove deleted points", "group", g.ID(), "err", err)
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
				w.hooks.Compact() // the point may have been stored fast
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

// WaitersPerWorker is the number of goroutines in the small lane for each turn. The extra ones wait
// for their points to become durable, and those that wait together share an fdatasync.
const WaitersPerWorker = 16

// turn is the permission to use the memory for one point. It is not safe for concurrent use.
type turn struct {
	lane  group.Lane
	turns chan struct{}
}

// takeTurn waits until there is memory for another small point. The large lane needs no semaphore,
// because it has only as many workers as there is memory for.
func (w *Workers) takeTurn(l group.Lane) *turn {
	if l == group.Large {
		return &turn{lane: l}
	}
	w.turns <- struct{}{}
	return &turn{l, w.turns}
}

// leave gives up the turn. Further calls do nothing.
func (t *turn) leave() {
	if t.turns != nil {
		<-t.turns
		t.turns = nil
	}
}

// workerPool lets one large point use all cores. A caller never waits for a free goroutine, because
// it does a share of the work itself. A nil pool has no goroutines.
type workerPool struct {
	size int // includes the caller
	jobs chan func()
}

// serve runs jobs until ctx ends.
func (c *workerPool) serve(ctx context.Context) {
	for {
		select {
		case job := <-c.jobs:
			job()
		case <-ctx.Done():
			return
		}
	}
}

// Size implements codec.Parallel.
func (c *workerPool) Size() int {
	if c == nil {
		return 1
	}
	return c.size
}

// Each implements codec.Parallel.
func (c *workerPool) Each(n int, f func(i int)) {
	var next atomic.Int64
	var calls sync.WaitGroup
	calls.Add(n)

	job := func() {
		for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
			f(i)
			calls.Done()
		}
	}

	for range min(n, c.Size()) - 1 {
		select {
		case c.jobs <- job:
		default:
		}
	}

	job()
	calls.Wait()
}
