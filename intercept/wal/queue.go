package wal

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// queue keeps writers waiting while the log is held or has no room, and lets them in as they came. It shares the log's lock: leaving
// the queue and entering the order are one step.
type queue struct {
	opt   *Options
	latch *latch
	room  room
	kick  chan struct{} // of upkeep

	busy atomic.Bool // held, or somebody waits; changed under mu

	mu              *sync.Mutex
	turns           []*Turn       // first come, first served
	held            bool          // only control batches are reserved
	byHold, byPause bool          // why
	full            time.Time     // since when batches find no room; zero: the last one did
	changed         chan struct{} // control batches wait for it
}

// room is what the queue may call of the log.
type room interface {
	fitsLocked(*Batch) bool
	orderLocked(*Batch)
	askLocked(*Batch) (full bool)
	noRoomLocked(*Batch) error
}

// Turn is a position in the queue of writers. There is a queue only while a writer waits: for room, for the end of a hold, or for
// those before it. Who comes then stands after all others, and nobody passes. It is used by one goroutine at a time.
type Turn struct {
	// HungUp, if not nil, reports that nobody will hear how what is written has ended, since the connection is closed. A batch
	// that stood in the queue is refused with ErrHungUp then: its client may have written it again elsewhere, and newer content
	// after that. It is called with the log's lock taken: it must be quick and must not call the log.
	HungUp func() bool

	// Under the log's lock while the turn is in the queue.
	queued bool
	batch  *Batch // waits for its position in the order; nil: the turn is kept for what comes next
	err    error  // how that ended
	wake   chan struct{}
}

// Take puts t at the end of the queue, if there is one: whatever is reserved with it until Leave comes before all that
// arrives later. Between the two the caller must not wait for anything but Reserve, since others wait for it.
func (l *Log) Take(t *Turn) {
	if !l.queue.busy.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue.enqueueLocked(t)
}

// Waiting reports whether there is a queue, or would be with the next writer since the log is held.
func (l *Log) Waiting() bool { return l.queue.busy.Load() }

// Leave gives the position of t up, if it has one.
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

// serveLocked gives those at the head of the queue their positions in the order, as far as there is room. It does so for all of
// them at once: were each to take its own when it wakes up, the queue would hardly ever end while writers are busy.
func (q *queue) serveLocked() {
	for len(q.turns) > 0 && !q.held && q.latch.err() == nil {
		t := q.turns[0]
		b := t.batch
		if b == nil {
			return // it is on its way with what comes next
		}
		if !q.room.fitsLocked(b) {
			q.fullLocked(b)
			signal(t.wake) // to ask for room again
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

// standLocked returns when b has its position in the order, or will not get one. A hold has no limit in time; otherwise each
// waits Options.SpaceWait from when it came, however many stand before it. A log that has been full for that long makes
// nobody wait as long again: only until it was tried once more to find room.
func (q *queue) standLocked(t *Turn, b *Batch) error {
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
			limit = time.NewTimer(q.patienceLocked())
			defer limit.Stop()
		}
		if !q.pauseLocked(t.wake, limit.C) && t.batch != nil && !q.held {
			return q.room.noRoomLocked(b)
		}
	}
	return t.err
}

// roomLocked returns when the control batch b has room. It stands in no queue: what the queue waits for may need it.
func (q *queue) roomLocked(b *Batch) error {
	var limit *time.Timer
	for {
		if err := q.latch.err(); err != nil {
			return err
		}
		if q.room.fitsLocked(b) {
			return nil
		}
		if limit == nil {
			limit = time.NewTimer(q.patienceLocked())
			defer limit.Stop()
		}
		q.fullLocked(b)
		if !q.pauseLocked(q.changed, limit.C) {
			return q.room.noRoomLocked(b)
		}
	}
}

// fullLocked notes that b finds no room.
func (q *queue) fullLocked(b *Batch) {
	if q.room.askLocked(b) && q.full.IsZero() {
		q.full = time.Now()
	}
}

func (q *queue) patienceLocked() time.Duration {
	left := q.opt.SpaceWait
	if !q.full.IsZero() {
		left -= time.Since(q.full)
	}
	return max(left, min(2*q.opt.Retry, q.opt.SpaceWait))
}

// pauseLocked waits for a change; false when the time was up first.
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

// changedLocked lets those go on for whom there is room now.
func (q *queue) changedLocked() {
	close(q.changed)
	q.changed = make(chan struct{})
	q.serveLocked()
}
