package wal

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// queue blocks writers while the log is held or full, and admits them in arrival order. It shares
// the log's lock, so that leaving the queue and getting a place in the log order are one atomic
// step.
type queue struct {
	opt   *Options
	latch *latch
	room  logSpace
	kick  chan struct{} // wakes maintain

	busy atomic.Bool // the log is held or a writer is queued; written under mu

	mu              *sync.Mutex
	turns           []*Turn       // first come, first served
	held            bool          // only control batches can be reserved
	byHold, byPause bool          // the reasons for held
	full            time.Time     // when batches first found the log full; zero if the last batch fitted
	changed         chan struct{} // closed to wake waiting control batches
}

// logSpace is the subset of Log that the queue calls.
type logSpace interface {
	fitsLocked(*Batch) bool
	orderLocked(*Batch)
	requestSpaceLocked(*Batch) (full bool)
	noSpaceLocked(*Batch) error
}

// Turn is a position in the writer queue. The queue exists only while some writer waits for free
// space, for the end of a Hold, or for the writers ahead of it. New writers then join at the end,
// and none overtakes another. A Turn is not safe for concurrent use.
type Turn struct {
	// HungUp, if not nil, reports whether the writer's connection is closed, so that the client
	// will never learn the result. A queued batch is then refused with ErrHungUp, because the
	// client may have retried the write on another connection and written newer data since. HungUp
	// is called under the log's lock. It must be quick and must not call the log.
	HungUp func() bool

	// The following fields are guarded by the log's lock while the turn is queued.
	queued bool
	batch  *Batch // the waiting batch; nil while the turn is kept for the writer's next batch
	err    error  // the result of the wait
	wake   chan struct{}
}

// Take puts t at the end of the writer queue, if there is a queue. Until Leave, batches reserved
// with t are ordered before those of all later writers. Between Take and Leave the caller must not
// block on anything but Reserve, because other writers are waiting for it.
func (l *Log) Take(t *Turn) {
	if !l.queue.busy.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue.enqueueLocked(t)
}

// Waiting reports whether writers are queued, or the next writer would be because the log is held.
func (l *Log) Waiting() bool { return l.queue.busy.Load() }

// Leave removes t from the queue, if it is queued.
func (l *Log) Leave(t *Turn) {
	if !t.queued {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue.leaveLocked(t)
}

func (q *queue) enqueueLocked(t *Turn) {
	if t.queued {
		return
	}
	if t.wake == nil {
		t.wake = make(chan struct{}, 1)
	}
	t.queued = true
	q.turns = append(q.turns, t)
	q.busy.Store(true)
}

func (q *queue) leaveLocked(t *Turn) {
	if i := slices.Index(q.turns, t); i >= 0 {
		q.turns = slices.Delete(q.turns, i, i+1)
	}
	t.queued = false
	q.busy.Store(q.held || len(q.turns) > 0)
	q.serveLocked()
}

// serveLocked admits batches from the head of the queue for as long as they fit. It assigns their
// places in the log order itself. If each writer had to wake up and do that, the queue would rarely
// drain under load.
func (q *queue) serveLocked() {
	for len(q.turns) > 0 && !q.held && q.latch.err() == nil {
		t := q.turns[0]
		b := t.batch
		if b == nil {
			return // the writer has not submitted its next batch yet
		}

		if !q.room.fitsLocked(b) {
			q.fullLocked(b)
			signal(t.wake) // wake the writer so that it requests space again
			return
		}

		if t.HungUp != nil && t.HungUp() {
			t.err = ErrHungUp
		} else {
			q.room.orderLocked(b)
		}

		t.batch = nil
		signal(t.wake)

		if !b.More {
			t.queued = false
			q.turns = slices.Delete(q.turns, 0, 1)
			q.busy.Store(len(q.turns) > 0)
		}
	}
}

// waitInQueueLocked queues b and blocks until b is admitted or refused. While the log is held there
// is no timeout. Otherwise each writer waits for Options.SpaceWait from its arrival, regardless of
// its position. The time that the log has already been full counts toward the timeout, but a writer
// always waits long enough for one more attempt to find space.
func (q *queue) waitInQueueLocked(t *Turn, b *Batch) error {
	q.enqueueLocked(t)
	t.batch, t.err = b, nil
	defer func() {
		t.batch = nil
		if t.queued && !b.More {
			q.leaveLocked(t)
		}
	}()

	q.serveLocked()

	var limit *time.Timer
	for t.batch != nil {
		if err := q.latch.err(); err != nil {
			return err
		}

		if q.held {
			q.pauseLocked(t.wake, nil)
			limit = nil
			continue
		}

		if limit == nil {
			limit = time.NewTimer(q.timeoutLocked())
			defer limit.Stop()
		}

		if !q.pauseLocked(t.wake, limit.C) && t.batch != nil && !q.held {
			return q.room.noSpaceLocked(b)
		}
	}

	return t.err
}

// waitForSpaceLocked blocks until the control batch b fits. A control batch bypasses the queue,
// because the queued writers may depend on it.
func (q *queue) waitForSpaceLocked(b *Batch) error {
	var limit *time.Timer
	for {
		if err := q.latch.err(); err != nil {
			return err
		}
		if q.room.fitsLocked(b) {
			return nil
		}

		if limit == nil {
			limit = time.NewTimer(q.timeoutLocked())
			defer limit.Stop()
		}

		q.fullLocked(b)
		if !q.pauseLocked(q.changed, limit.C) {
			return q.room.noSpaceLocked(b)
		}
	}
}

// fullLocked requests space for b, which does not fit, and records when the log became full.
func (q *queue) fullLocked(b *Batch) {
	if q.room.requestSpaceLocked(b) && q.full.IsZero() {
		q.full = time.Now()
	}
}

func (q *queue) timeoutLocked() time.Duration {
	left := q.opt.SpaceWait
	if !q.full.IsZero() {
		left -= time.Since(q.full)
	}
	return max(left, min(2*q.opt.Retry, q.opt.SpaceWait))
}

// pauseLocked releases the lock and waits for changed. It returns false if late fires first.
func (q *queue) pauseLocked(changed <-chan struct{}, late <-chan time.Time) bool {
	wanted := !q.held && !q.full.IsZero()
	signal(q.kick)
	q.mu.Unlock()
	defer q.mu.Lock()

	if wanted && q.opt.OnFull != nil {
		q.opt.OnFull()
	}

	select {
	case <-changed:
		return true
	case <-late:
		return false
	}
}

// changedLocked wakes waiting control batches and admits the queued batches that now fit.
func (q *queue) changedLocked() {
	close(q.changed)
	q.changed = make(chan struct{})
	q.serveLocked()
}
