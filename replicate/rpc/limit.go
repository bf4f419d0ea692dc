package rpc

import (
	"sync"
	"time"
)

const (
	// limitSlice is what a limited connection writes at once, bytes: what waits after it, such as a commit, waits so much less.
	limitSlice = 16 << 10
	// limitBurst is how much of what was not used may be made up for.
	limitBurst = 100 * time.Millisecond
)

// Limit bounds the bytes per second that connections send together, as Traffic counts them. The zero value does not. Safe for
// concurrent use.
type Limit struct {
	mu      sync.Mutex
	rate    float64 // bytes per second; 0: no limit
	left    float64 // bytes that may be sent now; below 0 after a write that was let through whole
	at      time.Time
	changed chan struct{} // closed when the rate changes, for those who wait
}

// Set changes the limit, for what waits already too; 0 is none.
func (l *Limit) Set(bytesPerSecond float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate == bytesPerSecond {
		return
	}
	l.rate, l.left, l.at = bytesPerSecond, 0, time.Now()
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// take counts n bytes if some may be sent now; otherwise it returns how long to wait, or for what.
func (l *Limit) take(n int, now time.Time) (wait time.Duration, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate <= 0 {
		return 0, nil
	}
	l.left = min(l.left+now.Sub(l.at).Seconds()*l.rate, limitBurst.Seconds()*l.rate)
	l.at = now
	if l.left >= 0 {
		l.left -= float64(n)
		return 0, nil
	}
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return time.Duration(-l.left / l.rate * float64(time.Second)), l.changed
}

// wait returns when n bytes may be sent; false when ended is closed before.
func (l *Limit) wait(n int, ended <-chan struct{}) bool {
	for {
		d, changed := l.take(n, time.Now())
		if d <= 0 {
			return true
		}
		t := time.NewTimer(d)
		select {
		case <-t.C:
		case <-changed:
		case <-ended:
			t.Stop()
			return false
		}
		t.Stop()
	}
}

// limited reports whether there is a limit.
func (l *Limit) limited() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rate > 0
}
