package intercept

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/wal"
)

// replicationThrottle slows hosts down to what is committed, so that a group that lags catches up although they go on writing. It
// delays the answers, never the writes: those keep the order in which they came.
type replicationThrottle struct {
	log    *wal.Log
	ledger *ledger
	meter  *rateMeter
	done   <-chan struct{}

	on    atomic.Bool
	hurry atomic.Bool // whatever waits is wanted at the provider soon

	mu          sync.Mutex
	all         schedule
	switchedOff chan struct{} // made when one waits; closed when hosts are not slowed down any more
}

const (
	throttleFraction = 0.8     // of the rate at which epochs are committed
	hurryFraction    = 0.25    // of it, in a hurry
	throttleRateMin  = 1 << 20 // bytes per second; nobody is slowed down below

	// throttleWaitMax is how long an answer waits at most: hosts take one that is not answered in 30 s for lost, and frontends
	// that close wait for it.
	throttleWaitMax = 10 * time.Second
)

// SetThrottle says whether hosts are slowed down while the group lags (off at first): to 0.8 of the rate at which
// what they write was committed of late, at least 1 MiB/s. Lagging means that epochs overflow or that half of the log is
// used. While nothing was ever committed nobody is slowed down. No answer waits longer than 10 s, however many wait.
func (g *Group) SetThrottle(on bool) { g.replicationThrottle.set(&g.replicationThrottle.on, on) }

// Throttle returns whether SetThrottle is on.
func (g *Group) Throttle() bool { return g.replicationThrottle.on.Load() }

// Hurry says whether hosts are slowed down to a quarter of the rate at which what they write was committed of late, at least 1 MiB/s,
// however little the group lags: for one who waits until next to nothing is left to be committed. It is off at first and does not
// outlive the process.
func (g *Group) Hurry(on bool) { g.replicationThrottle.set(&g.replicationThrottle.hurry, on) }

// set switches one of the reasons. Without any, whoever waits is let go.
func (t *replicationThrottle) set(reason *atomic.Bool, on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	reason.Store(on)
	if t.on.Load() || t.hurry.Load() {
		return
	}
	t.all = schedule{}
	if t.switchedOff != nil {
		close(t.switchedOff)
		t.switchedOff = nil
	}
}

// delay waits until a host that has written n bytes may be answered.
func (t *replicationThrottle) delay(n int64) {
	if !t.on.Load() && !t.hurry.Load() {
		return
	}
	rate := t.allowed()
	if rate == 0 {
		return
	}
	wait, lifted := t.take(n, rate, time.Now())
	if wait <= 0 {
		return
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-lifted:
	case <-t.done:
	}
}

// allowed is the rate to which hosts are slowed down, in bytes per second; 0: they are not.
func (t *replicationThrottle) allowed() float64 {
	used, budget := t.log.Used()
	_, draining := t.meter.rates()
	switch {
	case draining == 0:
		return 0
	case t.hurry.Load():
		return max(draining*hurryFraction, throttleRateMin)
	case used < budget/2 && t.ledger.baseEnd.Load() <= t.ledger.committed.Load():
		return 0
	}
	return max(draining*throttleFraction, throttleRateMin)
}

// take reserves n bytes at rate and returns how long to wait for them, at most throttleWaitMax, and what is closed when
// nobody has to wait any more.
func (t *replicationThrottle) take(n int64, rate float64, now time.Time) (time.Duration, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.switchedOff == nil {
		t.switchedOff = make(chan struct{})
	}
	return t.all.take(n, rate, now, throttleWaitMax), t.switchedOff
}
