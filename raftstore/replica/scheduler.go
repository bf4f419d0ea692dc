package replica

import "sync"

// lane is a queue of groups with workers of its own, so that a small point never waits for the large ones of other groups.
type lane int

const (
	small lane = iota // where all work begins
	large             // where a group goes for one point, when that has turned out to be large
	lanes
)

// scheduler hands groups that have work to workers, each to one at a time, in turn. The Set owns it; it calls nothing.
type scheduler struct {
	mu     sync.Mutex
	wake   [lanes]sync.Cond
	ready  [lanes][]*group
	queued map[*group]bool // in ready
	busy   map[*group]bool // with a worker; true: it has got more work meanwhile
	closed bool
}

func newScheduler() *scheduler {
	q := &scheduler{queued: map[*group]bool{}, busy: map[*group]bool{}}
	for l := range lanes {
		q.wake[l].L = &q.mu
	}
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
	q.pushLocked(g, small)
}

func (q *scheduler) pushLocked(g *group, l lane) {
	if q.closed || q.queued[g] {
		return
	}
	q.queued[g] = true
	q.ready[l] = append(q.ready[l], g)
	q.wake[l].Signal()
}

// Next waits for a group with work; nil when the scheduler is closed.
func (q *scheduler) Next(l lane) *group {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.ready[l]) == 0 && !q.closed {
		q.wake[l].Wait()
	}
	if q.closed {
		return nil
	}
	g := q.ready[l][0]
	q.ready[l] = q.ready[l][1:]
	delete(q.queued, g)
	q.busy[g] = false
	return g
}

// Done ends a worker's turn with g; with more, g goes to the end of the lane.
func (q *scheduler) Done(g *group, more bool, l lane) {
	q.mu.Lock()
	defer q.mu.Unlock()
	more = more || q.busy[g]
	delete(q.busy, g)
	if more {
		q.pushLocked(g, l)
	}
}

func (q *scheduler) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for l := range lanes {
		q.wake[l].Broadcast()
	}
}

// Idle reports whether no group is queued or being worked on. Tests wait for this state.
func (q *scheduler) Idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued)+len(q.busy) == 0
}
