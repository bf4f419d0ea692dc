package intercept

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/wal"
)

// replicationThrottle slows hosts to below the commit rate, so that a lagging group catches up
// while they keep writing. It delays only the acknowledgements, so writes keep their arrival order.
type replicationThrottle struct {
	log    *wal.Log
	ledger *ledger
	meter  *rateMeter
	done   <-chan struct{}

	on    atomic.Bool
	hurry atomic.Bool // the backlog must reach the provider soon; see Group.SetHardThrottle

	mu          sync.Mutex
	all         schedule
	switchedOff chan struct{} // created by the first waiter; closed when throttling is turned off
}

const (
	throttleFraction = 0.8     // fraction of the commit rate that hosts get
	hurryFraction    = 0.25    // the fraction while SetHardThrottle is on
	throttleRateMin  = 1 << 20 // hosts are never slowed below this many bytes per second

	// throttleWaitMax is the longest delay of an acknowledgement. Hosts treat a request as lost
	// after 30 s, and a closing frontend waits for the delay.
	throttleWaitMax = 10 * time.Second
)

// SetThrottle sets whether hosts are slowed down while the group lags. It is off by default. Hosts
// are limited to 0.8 times the recent commit rate, but get at least 1 MiB/s. A group lags if it
// overflows or half of its log is used. Hosts are not slowed before the first commit, and no
// acknowledgement is delayed for more than 10 s, however many are waiting.
func (g *Group) SetThrottle(on bool) { g.replicationThrottle.set(&g.replicationThrottle.on, on) }

// Throttle returns whether SetThrottle is on.
func (g *Group) Throttle() bool { return g.replicationThrottle.on.Load() }

// SetHardThrottle sets whether hosts are limited to a quarter of the recent commit rate, but at
// least 1 MiB/s, however small the lag is. It is for callers that wait for the backlog to drain
// almost completely. It is off by default and is not persistent.
func (g *Group) SetHardThrottle(on bool) { g.replicationThrottle.set(&g.replicationThrottle.hurry, on) }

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

// take reserves n bytes at rate. It returns the delay, which is at most throttleWaitMax, and a
// channel that is closed when throttling is turned off.
func (t *replicationThrottle) take(n int64, rate float64, now time.Time) (time.Duration, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.switchedOff == nil {
		t.switchedOff = make(chan struct{})
	}
	return t.all.take(n, rate, now, throttleWaitMax), t.switchedOff
}

const (
	destageThrottleMargin     = 8                      // 1/8 of the log stays free when hosts write as fast as it is destaged
	destageThrottleMinDivisor = 16                     // hosts keep 1/16 of the destage rate, however full the log is
	destageThrottleMaxFactor  = 1.5                    // limits the burst after a large layer is freed, which would force a crawl later
	destageRateWindow         = 3 * time.Second        // period over which the destage rate is measured
	destageDelayMin           = 2 * time.Millisecond   // shorter delays are accumulated, because a timer would overshoot them
	destageDelayMax           = 400 * time.Millisecond // longest delay of one acknowledgement
)

// destageThrottle keeps hosts from filling the log, which would stall them all until a whole layer
// is destaged. While the log is more than half full and a layer is being destaged, it delays
// acknowledgements so that the free space lasts until the layer is done. The rate depends on the
// local disk, never on the replication link. The destager reports its progress to the throttle,
// which calls no other component.
type destageThrottle struct {
	used func() (used, limit int64) // returns the usage of the log
	on   atomic.Bool                // a layer is being destaged

	mu          sync.Mutex
	began       time.Time
	bytes, done float64 // log bytes of the layer, and the share of them that is destaged
	pastBytes   float64 // bytes that earlier layers destaged during pastTime
	pastTime    time.Duration
	all         schedule
	delayed     time.Time // when an acknowledgement was last delayed
}

// schedule spaces out acknowledgements. It holds the time at which the next one is due. A
// rate.Limiter does not fit here: the rate changes with every write, and a token bucket would
// charge earlier writes again at the new rate.
type schedule struct{ next time.Time }

// take returns the delay, capped at most, for acknowledging n bytes at rate bytes per second. Idle
// time earns no credit.
func (s *schedule) take(n int64, rate float64, now time.Time, most time.Duration) time.Duration {
	wait := min(max(s.next.Sub(now), 0), most)
	s.next = now.Add(wait + time.Duration(float64(n)/rate*float64(time.Second)))
	return wait
}

// begin records that destaging starts for a layer that takes n bytes of the log.
func (b *destageThrottle) begin(n int64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.began, b.bytes, b.done = now, float64(n), 0
	b.on.Store(true)
}

// advance records the fraction of the layer that is done.
func (b *destageThrottle) advance(share float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = b.bytes * min(share, 1)
}

// excludePause leaves a voluntary pause out of the measured rate, because it says nothing about the
// speed of the disk.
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

// wait returns the delay for acknowledging n bytes. own is the schedule of the volume, and volumes
// is the number of volumes in the group. A volume that writes less than its share of the rate is
// not delayed because of the others.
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

// delayedRecently reports whether an acknowledgement was delayed during the last second.
func (b *destageThrottle) delayedRecently(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return now.Sub(b.delayed) < time.Second
}
