package mirror

import (
	"sync/atomic"
	"time"
)

const watchdogTicks = 16 // per Options.HangTimeout

// watchdog detects a local disk that has stopped answering, without reading the clock for each
// call. Calls are counted in one of two counters. New calls move to the other counter only when it
// is zero, so a counter that stays above zero holds an old call.
type watchdog struct {
	current atomic.Uint32
	calls   [2]atomic.Int64
	syncs   atomic.Uint64 // completed syncs; unlike reads and writes, they prove that the disk works
}

// begin counts a call. The caller subtracts 1 from the result when the call has returned.
func (w *watchdog) begin() *atomic.Int64 {
	calls := &w.calls[w.current.Load()]
	calls.Add(1)
	return calls
}

// run returns true when a call has been pending for the timeout and no sync has completed in that
// time, or false when stop is closed. It counts ticks, so a process that was suspended does not
// blame its disk.
func (w *watchdog) run(timeout time.Duration, stop <-chan struct{}) bool {
	ticker := time.NewTicker(max(time.Millisecond, timeout/watchdogTicks))
	defer ticker.Stop()

	for stuck, syncs := 0, w.syncs.Load(); stuck < watchdogTicks; {
		select {
		case <-stop:
			return false
		case <-ticker.C:
		}

		old, now := 1-w.current.Load(), w.syncs.Load()
		switch {
		case w.calls[old].Load() == 0:
			w.current.Store(old)
			stuck = 0
		case now != syncs:
			stuck = 0
		default:
			stuck++
		}

		syncs = now
	}

	return true
}
