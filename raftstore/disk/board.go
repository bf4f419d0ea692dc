package disk

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// board has the Status of a Disk, so that it can be read while the disk is worked at or does not answer. It calls nothing.
type board struct {
	asked atomic.Int64 // since when the disk has not answered, as for patient

	mu     sync.Mutex
	status Status
}

// get returns the condition of the disk.
func (b *board) get() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.status
	if err := b.silence(); err != nil {
		s.State, s.Err = Failed, err
	}
	return s
}

func (b *board) set(f func(s *Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f(&b.status)
}

// silence is why a disk counts as failed that has not answered for long; nil when it has, or nothing was asked.
func (b *board) silence() error {
	since := b.asked.Load()
	if waits := time.Since(time.Unix(0, since)); since != 0 && waits > answerMax {
		return fmt.Errorf("disk does not answer for %v: what it was asked may still be done", waits.Round(time.Second))
	}
	return nil
}

// suspect is doubted for a disk that may have failed, or be in conflict: it stays so.
func (b *board) suspect() {
	b.set(func(s *Status) {
		if s.Doubted = s.State != Conflict; s.State == Clean {
			s.State = Checking
		}
	})
}

// doubted says that the disk may not have what it showed.
func (b *board) doubted() { b.set(func(s *Status) { s.State, s.Doubted = Checking, true }) }
