package group

import "sync"

// Lane is a queue of groups with its own workers. There are two, so that a small point never waits
// for other groups' large points.
type Lane int

const (
	Small Lane = iota // all work starts here
	Large             // a group moves here for one point when that point turns out to be large
	lanes
)

// Scheduler hands out groups that have work in round-robin order, each to one worker at a time. It
// is safe for concurrent use.
type Scheduler struct {
	mu     sync.Mutex
	wake   [lanes]sync.Cond
	ready  [lanes][]*Group
	queued map[*Group]bool // groups that are in ready
	busy   map[*Group]bool // groups that a worker has; true if more work has arrived meanwhile
	closed bool
}

// NewScheduler returns a Scheduler without work.
func NewScheduler() *Scheduler {
	q := &Scheduler{queued: map[*Group]bool{}, busy: map[*Group]bool{}}
	for l := range lanes {
		q.wake[l].L = &q.mu
	}
	return q
}

// add queues g in the small lane, or notes the new work if a worker has g.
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

// Next waits for a group with work in the lane. It returns nil once the Scheduler is closed.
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

// Done returns g from a worker. If more is set or new work has arrived, g goes to the end of lane
// l.
func (q *Scheduler) Done(g *Group, more bool, l Lane) {
	q.mu.Lock()
	defer q.mu.Unlock()
	more = more || q.busy[g]
	delete(q.busy, g)
	if more {
		q.pushLocked(g, l)
	}
}

// Close makes all current and future calls of Next return nil.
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
