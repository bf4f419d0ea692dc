package iscsi

import (
	"errors"
	"sync/atomic"
	"time"
)

// errRoleLost tells a reader to exit because another goroutine has replaced it.
var errRoleLost = errors.New("reading role taken over")

// readerRole decides which goroutine is the reader of a connection. The reader holds a mark, which
// is the current value of a counter. It calls enter and leave around any operation that may block,
// other than waiting for input. If the watcher sees the same odd value twice in a row, it starts a
// new reader.
//
// Invariant: the value only increases, and it is odd while the reader may be blocked.
type readerRole struct {
	v    atomic.Uint64
	seen uint64 // the value at the watcher's last check; watcher only
}

// enter records that the reader with the given mark may now block.
func (r *readerRole) enter(mark uint64) { r.v.Store(mark | 1) }

// leave returns the reader's new mark, or false if the reader has been replaced.
func (r *readerRole) leave(mark uint64) (uint64, bool) {
	return mark + 2, r.v.CompareAndSwap(mark|1, mark+2)
}

// take revokes the role if the reader has been blocked since the previous call, and returns the
// mark for the new reader.
func (r *readerRole) take() (mark uint64, ok bool) {
	v := r.v.Load()
	if v&1 == 0 || v != r.seen {
		r.seen = v
		return 0, false
	}
	return v + 1, r.v.CompareAndSwap(v, v+1)
}

const (
	watchEvery = time.Millisecond // a blocked reader is replaced after one to two intervals
	watchIdle  = 64               // idle intervals after which the watcher sleeps
)

// watcher replaces blocked readers. It sleeps while no connection is busy.
type watcher struct {
	asleep atomic.Bool
	wake   chan struct{}
}

// wakeUp wakes the watcher. It is cheap if the watcher is already awake.
func (w *watcher) wakeUp() {
	if w.asleep.Load() && w.asleep.CompareAndSwap(true, false) {
		w.wake <- struct{}{}
	}
}

// watch is the watcher's goroutine. It runs until quit is closed.
func (s *Server) watch() {
	defer s.wg.Done()
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()

	quiet := 0
	for {
		select {
		case <-s.quit:
			return
		case <-tick.C:
		}

		if s.replaceBlockedReaders() {
			quiet = 0
		} else if quiet++; quiet > watchIdle {
			tick.Stop()
			if !s.sleep() {
				return
			}
			tick.Reset(watchEvery)
			quiet = 0
		}
	}
}

// sleep blocks until a connection becomes busy. It returns false if the server is closed.
func (s *Server) sleep() bool {
	s.watcher.asleep.Store(true)
	if s.replaceBlockedReaders() && s.watcher.asleep.CompareAndSwap(true, false) { // a connection became busy before asleep was set
		return true
	}
	select {
	case <-s.watcher.wake:
		return true
	case <-s.quit:
		return false
	}
}

// replaceBlockedReaders starts a new reader for each connection whose reader is blocked. It reports
// whether any connection has been busy since the previous call.
func (s *Server) replaceBlockedReaders() bool {
	busy := false
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		before := c.role.seen
		if mark, ok := c.role.take(); ok {
			c.wg.Go(func() { c.read(mark) })
		}
		busy = busy || c.role.seen != before || c.role.seen&1 == 1
	}
	return busy
}
