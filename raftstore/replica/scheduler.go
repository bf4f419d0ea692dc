package replica

import (
	"sync"
)

// scheduler hands groups that have work to workers, each to one at a time, in turn. wake is broadcast whenever one of
// the fields changes.
type scheduler struct {
	mu     sync.Mutex
	wake   sync.Cond
	ready  []*group
	queued map[*group]bool // in ready
	busy   map[*group]bool // with a worker; true: it has got more work meanwhile
	closed bool
}

func newScheduler() *scheduler {
	q := &scheduler{queued: map[*group]bool{}, busy: map[*group]bool{}}
	q.wake.L = &q.mu
	return q
}

// add has a worker look at g soon.
func (q *scheduler) add(g *group) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, working := q.busy[g]; working {
		q.busy[g] = true
		return
	}
	q.pushLocked(g)
}

func (q *scheduler) pushLocked(g *group) {
	if q.closed || q.queued[g] {
		return
	}
	q.queued[g] = true
	q.ready = append(q.ready, g)
	q.wake.Broadcast()
}

// next waits for a group with work; nil when the scheduler is closed.
func (q *scheduler) next() *group {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.ready) == 0 && !q.closed {
		q.wake.Wait()
	}
	if q.closed {
		return nil
	}
	g := q.ready[0]
	q.ready = q.ready[1:]
	delete(q.queued, g)
	q.busy[g] = false
	return g
}

// done ends a worker's turn with g.
func (q *scheduler) done(g *group, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	more = more || q.busy[g]
	delete(q.busy, g)
	if more {
		q.pushLocked(g)
	}
	q.wake.Broadcast()
}

func (q *scheduler) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.wake.Broadcast()
}
