package vm

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

// oldestEvery is the number of turns among which one goes to the longest wait, so that small
// machines cannot starve a large one.
const oldestEvery = 4

// turnQueue hands out a number of slots, first to the round with the least work left. It is safe
// for concurrent use.
type turnQueue struct {
	mu      sync.Mutex
	free    int
	turns   int
	waiting []*waiter // oldest first
}

type waiter struct {
	left    int64
	passed  func()
	granted chan struct{}
}

// take waits for a slot for a round that has left bytes to read. It calls passed when it has to
// wait, and whenever another round gets a turn first.
func (q *turnQueue) take(ctx context.Context, left int64, passed func()) (release func(), _ error) {
	w := &waiter{left, passed, make(chan struct{})}
	q.mu.Lock()
	if q.free > 0 {
		q.free--
		close(w.granted)
	} else {
		q.waiting = append(q.waiting, w)
		passed()
	}
	q.mu.Unlock()

	select {
	case <-w.granted:
		return q.release, nil
	case <-ctx.Done():
	}

	q.mu.Lock()
	defer q.mu.Unlock()

	if i := slices.Index(q.waiting, w); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	} else {
		q.releaseLocked()
	}

	return nil, ctx.Err()
}

func (q *turnQueue) release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.releaseLocked()
}

func (q *turnQueue) releaseLocked() {
	if len(q.waiting) == 0 {
		q.free++
		return
	}

	next := 0
	if q.turns++; q.turns%oldestEvery != 0 {
		next = slices.Index(q.waiting, slices.MinFunc(q.waiting, func(a, b *waiter) int { return cmp.Compare(a.left, b.left) }))
	}

	close(q.waiting[next].granted)
	q.waiting = slices.Delete(q.waiting, next, next+1)
	for _, w := range q.waiting {
		w.passed()
	}
}
