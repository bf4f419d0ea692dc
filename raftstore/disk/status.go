package disk

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// statusHolder holds the Status of a Disk, so that the Status can be read while the disk is busy or
// unresponsive. It depends on no other component.
type statusHolder struct {
	pendingSince atomic.Int64 // start time of the pending I/O call; see timedBacking

	mu     sync.Mutex
	status Status
}

// get returns the status of the disk.
func (b *statusHolder) get() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.status
	if err := b.hung(); err != nil {
		s.State, s.Err = Failed, err
	}
	return s
}

// number returns Status.Number.
func (b *statusHolder) number() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status.Number
}

func (b *statusHolder) set(f func(s *Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.status)
}

// hung returns an error if an I/O call has been pending for longer than answerMax. The disk then
// counts as failed.
func (b *statusHolder) hung() error {
	since := b.pendingSince.Load()
	if waits := time.Since(time.Unix(0, since)); since != 0 && waits > answerMax {
		return fmt.Errorf("disk has not responded for %v: the request may still be carried out", waits.Round(time.Second))
	}
	return nil
}

// markSuspect is like markUnverified, but leaves the states Failed and Conflict unchanged.
func (b *statusHolder) markSuspect() {
	b.set(func(s *Status) {
		if s.Doubted = s.State != Conflict; s.State == Clean {
			s.State = Checking
		}
	})
}

// markUnverified records that the disk's content may no longer match its point.
func (b *statusHolder) markUnverified() {
	b.set(func(s *Status) { s.State, s.Doubted = Checking, true })
}
