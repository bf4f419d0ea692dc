package intercept

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	destageThrottleMargin     = 8                      // part of the log that is still free when hosts write as fast as it is destaged
	destageThrottleMinDivisor = 16                     // part of the rate of destaging that hosts keep, however full the log is
	destageThrottleMaxFactor  = 1.5                    // times that rate, when a large layer has just made room: a rush would be paid for by a crawl
	destageRateWindow         = 3 * time.Second        // of earlier destaging that counts for its rate
	destageDelayMin           = 2 * time.Millisecond   // shorter waits add up: a timer would make them longer
	destageDelayMax           = 400 * time.Millisecond // of one answer
)

// destageThrottle keeps hosts from running into a full log, where all would stand until a whole layer has gone to the base. While a log that
// is more than half full is destaged, answers are delayed so that its room lasts until then. That follows the disk, never the link.
// The destager tells it how far it is; it calls no other part.
type destageThrottle struct {
	used func() (used, limit int64) // of the log
	on   atomic.Bool                // a layer is being destaged

	mu          sync.Mutex
	began       time.Time
	bytes, done float64 // of log: that the layer takes, and by the share of its work that is done
	pastBytes   float64 // destaged before, in pastTime
	pastTime    time.Duration
	all         schedule
	delayed     time.Time // when an answer last was
}

// schedule spaces answers out: it is when the next one is due.
type schedule struct{ next time.Time }

// take returns how long the answer to n bytes waits at a rate in bytes a second, at most most. A pause earns nothing.
func (s *schedule) take(n int64, rate float64, now time.Time, most time.Duration) time.Duration {
	wait := min(max(s.next.Sub(now), 0), most)
	s.next = now.Add(wait + time.Duration(float64(n)/rate*float64(time.Second)))
	return wait
}

// begin notes that a layer of n bytes of log is destaged from now on.
func (b *destageThrottle) begin(n int64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.began, b.bytes, b.done = now, float64(n), 0
	b.on.Store(true)
}

// advance notes which share of it is done.
func (b *destageThrottle) advance(share float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = b.bytes * min(share, 1)
}

// excludePause notes that destaging has stood still by its own choice, which says nothing of what the disk can do.
func (b *destageThrottle) excludePause(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.began = b.began.Add(d)
}

func (b *destageThrottle) end(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.on.Store(false)
	b.pastBytes, b.pastTime = b.pastBytes+b.done, b.pastTime+now.Sub(b.began)
	if b.pastTime > destageRateWindow {
		b.pastBytes, b.pastTime = b.pastBytes*float64(destageRateWindow)/float64(b.pastTime), destageRateWindow
	}
}

// wait returns how long the answer to n bytes waits. own is the schedule of its volume, one of so many: a volume that writes less than
// its part of the rate does not wait for the others.
func (b *destageThrottle) wait(n int64, own *schedule, volumes int, now time.Time) time.Duration {
	used, limit := b.used()
	if used < limit/4 || used < limit/2 && !b.delayedRecently(now) {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pastBytes+b.done == 0 {
		return 0 // no rate is known yet
	}
	destaging := (b.pastBytes + b.done) / max(b.pastTime+now.Sub(b.began), 1).Seconds()
	lasts := float64(limit-used) / (b.bytes - b.done + float64(limit)/destageThrottleMargin)
	rate := max(destaging*min(lasts, destageThrottleMaxFactor), destaging/destageThrottleMinDivisor, throttleRateMin)
	wait := min(b.all.take(n, rate, now, destageDelayMax), own.take(n, rate/float64(max(volumes, 1)), now, destageDelayMax))
	if wait < destageDelayMin {
		return 0
	}
	b.delayed = now
	return wait
}

// delayedRecently reports whether hosts have of late wanted to write faster than they may.
func (b *destageThrottle) delayedRecently(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return now.Sub(b.delayed) < time.Second
}
