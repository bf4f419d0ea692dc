package fair

import (
	"context"
	"slices"
	"sync"
)

// importantGain is the factor by which importance raises the weight of a group.
const importantGain = 32

// DefaultWeight is the weight of a group that was given none.
const DefaultWeight = 100

// Priority is the standing of a group among those that share a resource.
type Priority struct {
	Weight   float64
	Favoured bool // the group's work goes before bulk data
}

// Queue grants a fixed number of concurrent turns. It is safe for concurrent use.
type Queue struct {
	turns, spare, reserve int
	turnCost              int64 // see Divide; 0: every turn is whole

	mu      sync.Mutex // guards the fields below and all Shares
	held    []*waiter  // the turns in use
	now     float64    // virtual time: the latest start of a turn that overtook no waiter
	waiting []*waiter  // in order of arrival
}

// Share is the claim of one group on a Queue. It needs no closing.
type Share struct {
	queue  *Queue
	weight float64
	clock  float64 // virtual start time of the next turn

	important bool
}

type waiter struct {
	share   *Share
	cost    int64
	brief   bool
	part    float64 // of a whole turn
	granted chan struct{}

	favoured bool // the turn was granted as important work
}

// NewQueue returns a Queue that grants up to turns concurrent turns. It has spare further turns for
// brief work only, so that brief work never waits for long work to end. Important work can always
// have reserve turns, however many bulk data holds.
func NewQueue(turns, spare, reserve int) *Queue {
	return &Queue{turns: turns, spare: spare, reserve: reserve}
}

// Divide makes work that costs less than turnCost take only that part of a turn, so that the
// Queue bounds the total cost instead of the number. It returns q, which must not be in use yet.
func (q *Queue) Divide(turnCost int64) *Queue {
	q.turnCost = turnCost
	return q
}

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

// SetImportant sets whether the group's work is important, or bulk data as it is at first.
func (s *Share) SetImportant(important bool) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.important = important
}

// Priority returns the group's present priority.
func (s *Share) Priority() Priority {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	return Priority{Weight: s.weight, Favoured: s.favouredLocked(s.queue.bulkWeightLocked())}
}

// Charge adds a cost that was not yet known when the turn was taken.
func (s *Share) Charge(cost int64) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.chargeLocked(cost, s.favouredLocked(s.queue.bulkWeightLocked()))
}

func (s *Share) chargeLocked(cost int64, favoured bool) {
	weight := s.weight
	if favoured {
		weight *= importantGain
	}
	s.clock += float64(cost) / weight
}

// favouredLocked reports whether the group goes before bulk data. Importance takes nothing from a
// group with a higher weight.
func (s *Share) favouredLocked(bulkWeight float64) bool { return s.important && s.weight >= bulkWeight }

// bulkWeightLocked returns the highest weight among the groups that hold or await a turn for bulk
// data, or 0 if there are none.
func (q *Queue) bulkWeightLocked() (weight float64) {
	for _, list := range [][]*waiter{q.held, q.waiting} {
		for _, w := range list {
			if !w.share.important {
				weight = max(weight, w.share.weight)
			}
		}
	}
	return weight
}

// Take waits for a turn. Calling end finishes the turn, and may be done more than once. The only
// errors are those of ctx.
func (s *Share) Take(ctx context.Context, cost int64, brief bool) (end func(), err error) {
	q, w := s.queue, &waiter{share: s, cost: cost, brief: brief, part: 1, granted: make(chan struct{})}
	if cost < q.turnCost {
		w.part = float64(cost) / float64(q.turnCost)
	}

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
	same := func(o *waiter) bool { return o == w }
	q.waiting, q.held = slices.DeleteFunc(q.waiting, same), slices.DeleteFunc(q.held, same)
	q.grantLocked()
}

func (q *Queue) grantLocked() {
	bulkWeight := q.bulkWeightLocked()
	for i := q.nextLocked(bulkWeight); i >= 0; i = q.nextLocked(bulkWeight) {
		w := q.waiting[i]
		q.waiting, q.held = slices.Delete(q.waiting, i, i+1), append(q.held, w)
		if !slices.ContainsFunc(q.waiting, func(o *waiter) bool { return o.share.clock < w.share.clock }) {
			q.now = max(q.now, w.share.clock)
		}
		w.favoured = w.share.favouredLocked(bulkWeight)
		w.share.chargeLocked(w.cost, w.favoured)
		close(w.granted)
	}
}

// usage counts turns in use.
type usage struct{ all, long float64 }

func (u *usage) add(w *waiter) {
	u.all += w.part
	if !w.brief {
		u.long += w.part
	}
}

func (q *Queue) fits(w *waiter, u usage) bool {
	return u.all < float64(q.turns+q.spare) && (w.brief || u.long < float64(q.turns))
}

// nextLocked returns the index of the waiter to serve next, or -1 if none is eligible. The reserve
// does not count against bulk data, which therefore keeps its turns. It counts against important
// work, whose groups must queue for their weights to have an effect.
func (q *Queue) nextLocked(bulkWeight float64) int {
	var total, unreserved usage
	reserve := float64(q.reserve)
	for _, w := range q.held {
		total.add(w)
		if w.favoured && reserve > 0 {
			reserve -= w.part
		} else {
			unreserved.add(w)
		}
	}

	next := -1
	for i, w := range q.waiting {
		eligible := q.fits(w, unreserved)
		if w.share.favouredLocked(bulkWeight) {
			eligible = reserve > 0 || q.fits(w, total)
		}
		if eligible && (next < 0 || w.share.clock < q.waiting[next].share.clock) {
			next = i
		}
	}

	return next
}
