package wal

import "sync/atomic"

// latch keeps the first failure of a log: nothing is acknowledged after it. Every part may set it, with no lock taken.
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

// fail latches err, and returns what is latched.
func (l *latch) fail(err error) error {
	if l.failure.CompareAndSwap(nil, &err) {
		l.onFail(err)
	}
	return l.err()
}
