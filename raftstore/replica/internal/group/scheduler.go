package group

import "sync"

// Lane is a queue of groups with workers of its own, so that a small point never waits for the large ones of other groups.
type Lane int

const (
	Small Lane = iota // where all work begins
	Large             // where a group goes for one point, when that has turned out to be large
	lanes
)

// Scheduler hands groups that have work to workers, each to one at a time, in turn. The Set owns it; it calls nothing.
type Scheduler struct {
	mu     sync.Mutex
	wake   [lanes]sync.Cond
	ready  [lanes][]*Group
	queued map[*Group]bool // in ready
	busy   map[*Group]bool // with a worker; true: it has got more work meanwhile
	closed bool
}

func NewScheduler() *Scheduler {
	q := &Scheduler{queued: map[*Group]bool{}, busy: map[*Group]bool{}}
	for l := range lanes {
		q.wake[l].L = &q.mu
	}
	return q
}

// add has a worker look at g soon.
func (q *Scheduler) add(g *Group) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, working := q.busy[g]; working {
		q.busy[g] = true
		return
	}
	q.pushLocked(g, Small)
}

func (q *Scheduler) pushLocked(g *Group, l Lane) {
	if q.closed || q.queued[g] {
		return
	}
	q.queued[g] = true
	q.ready[l] = append(q.ready[l], g)
	q.wake[l].Signal()
}

// Next waits for a group with work; nil when the scheduler is closed.
func (q *Scheduler) Next(l Lane) *Group {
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
func (q *Scheduler) Done(g *Group, more bool, l Lane) {
	q.mu.Lock()
	defer q.mu.Unlock()
	more = more || q.busy[g]
	delete(q.busy, g)
	if more {
		q.pushLocked(g, l)
	}
}

func (q *Scheduler) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	for l := range lanes {
		q.wake[l].Broadcast()
	}
}

// Idle reports whether no group is queued or being worked on. Tests wait for this state.
func (q *Scheduler) Idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queued)+len(q.busy) == 0
}
