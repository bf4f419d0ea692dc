package wal

import (
	"fmt"
	"slices"
	"time"
)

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
	if !l.busy.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enqueueLocked(t)
}

// Waiting reports whether there is a queue, or would be with the next writer since the log is held.
func (l *Log) Waiting() bool { return l.busy.Load() }

// Leave gives the position of t up, if it has one.
func (l *Log) Leave(t *Turn) {
	if !t.queued {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leaveLocked(t)
}

func (l *Log) enqueueLocked(t *Turn) {
	if t.queued {
		return
	}
	if t.wake == nil {
		t.wake = make(chan struct{}, 1)
	}
	t.queued = true
	l.mu.queue = append(l.mu.queue, t)
	l.busy.Store(true)
}

func (l *Log) leaveLocked(t *Turn) {
	if i := slices.Index(l.mu.queue, t); i >= 0 {
		l.mu.queue = slices.Delete(l.mu.queue, i, i+1)
	}
	t.queued = false
	l.busy.Store(l.mu.held || len(l.mu.queue) > 0)
	l.serveLocked()
}

// serveLocked gives those at the head of the queue their positions in the order, as far as there is room. It does so for all of
// them at once: were each to take its own when it wakes up, the queue would hardly ever end while writers are busy.
func (l *Log) serveLocked() {
	for len(l.mu.queue) > 0 && !l.mu.held && l.Err() == nil {
		t := l.mu.queue[0]
		b := t.batch
		if b == nil {
			return // it is on its way with what comes next
		}
		if !l.fitsLocked(b) {
			l.fullLocked(b)
			signal(t.wake) // to ask for room again
			return
		}
		if t.HungUp != nil && t.HungUp() {
			t.err = ErrHungUp
		} else {
			l.orderLocked(b)
		}
		t.batch = nil
		signal(t.wake)
		if !b.More {
			t.queued = false
			l.mu.queue = slices.Delete(l.mu.queue, 0, 1)
			l.busy.Store(len(l.mu.queue) > 0)
		}
	}
}

// standLocked returns when b has its position in the order, or will not get one. A hold has no limit in time; otherwise each
// waits Options.SpaceWait from when it came, however many stand before it. A log that has been full for that long makes
// nobody wait as long again: only until it was tried once more to find room.
func (l *Log) standLocked(t *Turn, b *Batch) error {
	l.enqueueLocked(t)
	t.batch, t.err = b, nil
	defer func() {
		t.batch = nil
		if t.queued && !b.More {
			l.leaveLocked(t)
		}
	}()
	l.serveLocked()
	var limit *time.Timer
	for t.batch != nil {
		if err := l.Err(); err != nil {
			return err
		}
		if l.mu.held {
			l.pauseLocked(t.wake, nil)
			limit = nil
			continue
		}
		if limit == nil {
			limit = time.NewTimer(l.patienceLocked())
			defer limit.Stop()
		}
		if !l.pauseLocked(t.wake, limit.C) && t.batch != nil && !l.mu.held {
			return l.noRoomLocked(b)
		}
	}
	return t.err
}

// roomLocked returns when the control batch b has room. It stands in no queue: what the queue waits for may need it.
func (l *Log) roomLocked(b *Batch) error {
	var limit *time.Timer
	for {
		if err := l.Err(); err != nil {
			return err
		}
		if l.fitsLocked(b) {
			return nil
		}
		if limit == nil {
			limit = time.NewTimer(l.patienceLocked())
			defer limit.Stop()
		}
		l.fullLocked(b)
		if !l.pauseLocked(l.mu.changed, limit.C) {
			return l.noRoomLocked(b)
		}
	}
}

// fitsLocked reports whether b can be reserved now, in this segment or in one that is ready.
func (l *Log) fitsLocked(b *Batch) bool {
	if l.mu.next-l.mu.head >= maxInFlight || l.tooManyLocked(b) {
		return false
	}
	reserve := reserveBytes(l.mu.cur.room)
	if b.Control {
		reserve = 0
	} else if b.Frees {
		reserve /= 2
	}
	left := l.mu.cur.dataEnd() - l.startLocked() - b.need
	if left < 0 {
		return l.supply.has(b.need)
	}
	return left >= reserve || l.supply.has(0)
}

// tooManyLocked reports whether the log has more records than there is memory for. Discards have a reserve here too.
func (l *Log) tooManyLocked(b *Batch) bool {
	most := l.opt.BytesMax
	if b.Frees {
		most += most / 8
	}
	return !b.Control && l.recordsLocked() >= most
}

// fullLocked notes that b finds no room. The log is not full for that while a segment is on its way.
func (l *Log) fullLocked(b *Batch) {
	l.supply.ask(b.need)
	if exhausted, _ := l.supply.lack(); l.mu.full.IsZero() && (exhausted || l.tooManyLocked(b)) {
		l.mu.full = time.Now()
	}
}

func (l *Log) patienceLocked() time.Duration {
	left := l.opt.SpaceWait
	if !l.mu.full.IsZero() {
		left -= time.Since(l.mu.full)
	}
	return max(left, min(2*l.opt.Retry, l.opt.SpaceWait))
}

// pauseLocked waits for a change; false when the time was up first.
func (l *Log) pauseLocked(changed <-chan struct{}, late <-chan time.Time) bool {
	wanted := !l.mu.held && !l.mu.full.IsZero()
	signal(l.kick)
	l.mu.Unlock()
	defer l.mu.Lock()
	if wanted && l.opt.OnFull != nil {
		l.opt.OnFull()
	}
	select {
	case <-changed:
		return true
	case <-late:
		return false
	}
}

func (l *Log) noRoomLocked(b *Batch) error {
	err := fmt.Errorf("%w: %d bytes wanted, %d used of %d", ErrFull, b.need, l.usedLocked(), l.Limit())
	if _, reason := l.supply.lack(); reason != nil {
		err = fmt.Errorf("%w: %w", err, reason)
	}
	return err
}
