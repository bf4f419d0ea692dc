package storepack

import (
	"errors"
	"sync"
	"time"
)

const (
	failureLasts = 2 * time.Second
	failuresMax  = 1024
)

// failures remembers the frames that were missing or damaged in the bucket twice in a row. A repair
// reads each block of such a frame separately, at each replica and for each point, and would
// otherwise download the frame hundreds of times. The zero value is ready and safe for concurrent
// use.
type failures struct {
	mu sync.Mutex
	of map[Ref]failure
}

type failure struct {
	err      error
	at       time.Time
	repeated bool
}

// recent returns the error with which a download of the frame would fail again, or nil if it should
// be tried.
func (f *failures) recent(ref Ref, now time.Time) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if last := f.of[ref]; last.repeated && now.Sub(last.at) < failureLasts {
		return last.err
	}
	return nil
}

// note records the result of downloading and decoding a frame.
func (f *failures) note(ref Ref, err error, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNotFound) {
		delete(f.of, ref)
		return
	}
	if f.of == nil || len(f.of) >= failuresMax {
		f.of = map[Ref]failure{}
	}
	_, repeated := f.of[ref]
	f.of[ref] = failure{err, now, repeated}
}
