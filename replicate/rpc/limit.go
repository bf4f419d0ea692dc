package rpc

import (
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// limitSlice is the number of bytes that a rate-limited connection writes at once. Small writes
	// shorten the wait of other traffic, such as a commit.
	limitSlice = 16 << 10
	// limitBurst is how long unused bandwidth may accumulate for a later burst.
	limitBurst = 100 * time.Millisecond
)

// Limit caps the combined send rate of connections, in bytes as Traffic counts them. It separately
// holds the reads of recovery points to the same rate. The zero value is unlimited. It is safe for
// concurrent use.
type Limit struct {
	queue sync.Mutex // held by the write whose turn it is, so that no connection starves

	mu        sync.Mutex
	rate      float64 // bytes per second; 0: no limit
	bucket    *rate.Limiter
	heldUntil time.Time     // when the latest wait for the limit ends
	changed   chan struct{} // closed when a wait may have become shorter
	reads     readDebt
}

// Set changes the limit, including for writes that are already waiting. 0 removes the limit.
func (l *Limit) Set(bytesPerSecond float64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.rate == bytesPerSecond {
		return
	}

	burst := int(limitBurst.Seconds() * bytesPerSecond)
	l.rate, l.bucket = bytesPerSecond, rate.NewLimiter(rate.Limit(bytesPerSecond), burst+limitSlice)
	l.bucket.ReserveN(time.Now(), burst) // A new limit starts without a burst.
	l.wakeLocked()
}

func (l *Limit) wakeLocked() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

func (l *Limit) changedLocked() <-chan struct{} {
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.changed
}

// take deducts n bytes if the bucket holds them. Otherwise it returns the time to wait,
// and a channel that is closed if the rate changes.
func (l *Limit) take(n int, now time.Time) (wait time.Duration, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.rate <= 0 {
		return 0, nil
	}

	missing := float64(n) - l.bucket.TokensAt(now)
	if missing <= 0 {
		l.bucket.ReserveN(now, n)
		return 0, nil
	}

	wait = time.Duration(math.Ceil(missing / l.rate * float64(time.Second)))
	l.heldUntil = now.Add(wait)
	return wait, l.changedLocked()
}

// limitMemory is how long a limit still counts as throttling after it last delayed a write. It
// spans the pause between two epochs.
const limitMemory = 3 * time.Second

// Throttled reports whether the limit that applies to t has recently delayed a write. If it has
// not, the link is slower than the limit.
func (t *Traffic) Throttled() bool {
	l := t.limit()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rate > 0 && time.Since(l.heldUntil) < limitMemory
}

// wait blocks until n bytes may be sent. It returns false if ended is closed first.
func (l *Limit) wait(n int, ended <-chan struct{}) bool {
	l.queue.Lock()
	defer l.queue.Unlock()
	return await(func(now time.Time) (time.Duration, <-chan struct{}) { return l.take(n, now) }, ended)
}

// await calls take until it asks for no further wait. It returns false if ended is closed first.
func await(take func(now time.Time) (wait time.Duration, changed <-chan struct{}), ended <-chan struct{}) bool {
	for {
		wait, changed := take(time.Now())
		if wait <= 0 {
			return true
		}

		select {
		case <-time.After(wait):
		case <-changed:
		case <-ended:
			return false
		}
	}
}

// limited reports whether there is a limit.
func (l *Limit) limited() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rate > 0
}
