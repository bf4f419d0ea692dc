package fair

import (
	"context"
	"slices"
	"sync"
)

// Queue grants a fixed number of concurrent turns. It is safe for concurrent use.
type Queue struct {
	turns, spare int

	mu      sync.Mutex // guards the fields below and all Shares
	used    int
	long    int       // turns in use that are not brief
	now     float64   // virtual time: the latest start of a turn that overtook no waiter
	waiting []*waiter // in order of arrival
}

// Share is the claim of one group on a Queue. It needs no closing.
type Share struct {
	queue  *Queue
	weight float64
	clock  float64 // virtual start time of the next turn
}

type waiter struct {
	share   *Share
	cost    int64
	brief   bool
	granted chan struct{}
}

// NewQueue returns a Queue that grants up to turns concurrent turns. It has spare further turns for brief work only, so
// that brief work never waits for long work to end.
func NewQueue(turns, spare int) *Queue { return &Queue{turns: turns, spare: spare} }

// Share returns a new Share with weight 1.
func (q *Queue) Share() *Share { return &Share{queue: q, weight: 1} }

// HasWaiters reports whether any caller is waiting for a turn.
func (q *Queue) HasWaiters() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) > 0
}

// SetWeight sets the weight for future turns. It must be positive.
func (s *Share) SetWeight(weight int) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.weight = float64(weight)
}

// Charge adds a cost that was not yet known when the turn was taken.
func (s *Share) Charge(cost int64) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.clock += float64(cost) / s.weight
}

// Take waits for a turn. Calling end finishes the turn, and may be done more than once. The only errors are those of ctx.
func (s *Share) Take(ctx context.Context, cost int64, brief bool) (end func(), err error) {
	q, w := s.queue, &waiter{s, cost, brief, make(chan struct{})}
	q.mu.Lock()
	s.clock = max(s.clock, q.now)
	q.waiting = append(q.waiting, w)
	q.grantLocked()
	q.mu.Unlock()
	select {
	case <-w.granted:
		return sync.OnceFunc(func() { q.leave(w) }), nil
	case <-ctx.Done():
		q.leave(w)
		return nil, ctx.Err()
	}
}

// leave removes w from the queue, or ends its turn if it has one.
func (q *Queue) leave(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiting, w); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
		return
	}
	if q.used--; !w.brief {
		q.long--
	}
	q.grantLocked()
}

func (q *Queue) grantLocked() {
	for q.used < q.turns+q.spare {
		i := q.nextLocked()
		if i < 0 {
			return
		}
		w := q.waiting[i]
		q.waiting = slices.Delete(q.waiting, i, i+1)
		if !slices.ContainsFunc(q.waiting, func(o *waiter) bool { return o.share.clock < w.share.clock }) {
			q.now = max(q.now, w.share.clock)
		}
		if q.used++; !w.brief {
			q.long++
		}
		w.share.clock += float64(w.cost) / w.share.weight
		close(w.granted)
	}
}

// nextLocked returns the index of the waiter to serve next, or -1 if none is eligible.
func (q *Queue) nextLocked() int {
	next := -1
	for i, w := range q.waiting {
		if (w.brief || q.long < q.turns) && (next < 0 || w.share.clock < q.waiting[next].share.clock) {
			next = i
		}
	}
	return next
}
