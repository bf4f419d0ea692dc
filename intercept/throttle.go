package intercept

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/wal"
)

// replicationThrottle slows hosts to below the commit rate, so that a lagging group catches up while they keep writing. It
// delays only the acknowledgements, so writes keep their arrival order.
type replicationThrottle struct {
	log    *wal.Log
	ledger *ledger
	meter  *rateMeter
	done   <-chan struct{}

	on    atomic.Bool
	hurry atomic.Bool // the backlog must reach the provider soon; see Group.Hurry

	mu          sync.Mutex
	all         schedule
	switchedOff chan struct{} // created by the first waiter; closed when throttling is turned off
}

const (
	throttleFraction = 0.8     // fraction of the commit rate that hosts get
	hurryFraction    = 0.25    // the fraction while Hurry is on
	throttleRateMin  = 1 << 20 // hosts are never slowed below this many bytes per second

	// throttleWaitMax is the longest delay of an acknowledgement. Hosts treat a request as lost after 30 s, and a closing frontend
	// waits for the delay.
	throttleWaitMax = 10 * time.Second
)

// SetThrottle sets whether hosts are slowed down while the group lags. It is off by default. Hosts are limited to 0.8 times the
// recent commit rate, but get at least 1 MiB/s. A group lags if it overflows or half of its log is used. Hosts are not slowed
// before the first commit, and no acknowledgement is delayed for more than 10 s, however many are waiting.
func (g *Group) SetThrottle(on bool) { g.replicationThrottle.set(&g.replicationThrottle.on, on) }

// Throttle returns whether SetThrottle is on.
func (g *Group) Throttle() bool { return g.replicationThrottle.on.Load() }

// Hurry sets whether hosts are limited to a quarter of the recent commit rate, but at least 1 MiB/s, however small the lag is.
// It is for callers that wait for the backlog to drain almost completely. It is off by default and is not persistent.
func (g *Group) Hurry(on bool) { g.replicationThrottle.set(&g.replicationThrottle.hurry, on) }

// set sets t.on or t.hurry. If both are then off, it wakes all waiters.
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

// delay waits until a write of n bytes may be acknowledged.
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

// allowed returns the rate limit in bytes per second, or 0 if there is no limit.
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

// take reserves n bytes at rate. It returns the delay, which is at most throttleWaitMax, and a channel that is closed when
// throttling is turned off.
func (t *replicationThrottle) take(n int64, rate float64, now time.Time) (time.Duration, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.switchedOff == nil {
		t.switchedOff = make(chan struct{})
	}
	return t.all.take(n, rate, now, throttleWaitMax), t.switchedOff
}
