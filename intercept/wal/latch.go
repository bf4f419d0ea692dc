package wal

import "sync/atomic"

// latch stores the first failure of a log. No write is acknowledged after it. Any component may set
// it, but must not hold a lock while doing so.
type latch struct {
	failure atomic.Pointer[error]
	onFail  func(error) // called once
}

func (l *latch) err() error {
	if p := l.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// fail stores err unless a failure is already latched, and returns the latched failure.
func (l *latch) fail(err error) error {
	if l.failure.CompareAndSwap(nil, &err) {
		l.onFail(err)
	}
	return l.err()
}
