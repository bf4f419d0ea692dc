package fair

import (
	"context"
	"slices"
	"sync"
)

// Queue gives out a fixed number of turns at a time. Safe for concurrent use.
type Queue struct {
	turns, spare int

	mu      sync.Mutex // guards what follows, and all shares
	used    int
	long    int       // of used, those that are not brief
	now     float64   // the latest start of a turn that passed nobody
	waiting []*waiter // in the order in which they came
}

// Share is the claim of one group on a Queue. It needs no closing.
type Share struct {
	queue  *Queue
	weight float64
	clock  float64 // where its next turn starts
}

type waiter struct {
	share   *Share
	cost    int64
	brief   bool
	granted chan struct{}
}

// NewQueue returns a Queue of so many turns, and spare ones beyond them for brief work, which so never waits for the end of a long one.
func NewQueue(turns, spare int) *Queue { return &Queue{turns: turns, spare: spare} }

// Share returns a claim of weight 1.
func (q *Queue) Share() *Share { return &Share{queue: q, weight: 1} }

// Crowded reports whether somebody waits for a turn.
func (q *Queue) Crowded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) > 0
}

// SetWeight sets the weight, which is above 0, of the turns to come.
func (s *Share) SetWeight(weight int) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.weight = float64(weight)
}

// Charge adds to the cost of a turn what was not known when it was taken.
func (s *Share) Charge(cost int64) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.clock += float64(cost) / s.weight
}

// Take waits for a turn, and returns what ends it; that may be called more than once. The error is that of ctx.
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

// leave ends the wait of w, or its turn.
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

// nextLocked is the index of the waiter whose turn it is; -1: nobody's.
func (q *Queue) nextLocked() int {
	next := -1
	for i, w := range q.waiting {
		if (w.brief || q.long < q.turns) && (next < 0 || w.share.clock < q.waiting[next].share.clock) {
			next = i
		}
	}
	return next
}
