package nbd

import (
	"sync/atomic"
	"time"
)

// kind groups commands that take about the same time on a device.
type kind uint8

const (
	kindRead  kind = iota
	kindZero       // TRIM and WRITE_ZEROES
	kindSync       // FLUSH
	kindQuery      // BLOCK_STATUS
	kindWarm       // CACHE
	kindAwait      // the wait between storing writes and being allowed to acknowledge them
	kinds
)

func kindOf(c command) kind {
	switch c {
	case cmdTrim, cmdWriteZeroes:
		return kindZero
	case cmdFlush:
		return kindSync
	case cmdBlockStatus:
		return kindQuery
	case cmdCache:
		return kindWarm
	}
	return kindRead
}

// latencyTracker tracks the latency of one kind of command on one connection, and decides whether
// the leader executes that kind inline. Initially it does not: a device first has to prove that it
// is fast.
type latencyTracker struct {
	mean    atomic.Int64 // exponential moving average over about eight commands, in ns
	inPlace atomic.Bool

	fast, slow int64 // ns; inPlace is set when mean drops below fast, and cleared when it exceeds slow
}

// paceLimits holds, for each kind, the mean latency below which it is executed inline and the one
// above which it goes back to the workers. The limits for FLUSH are high, because a request that
// waits behind an fdatasync is no worse off than if it had been sent just before it. The limits for
// READ are low, because reads that go to the disk benefit from running concurrently.
var paceLimits = [kinds][2]time.Duration{
	kindRead:  {100 * time.Microsecond, 400 * time.Microsecond},
	kindZero:  {200 * time.Microsecond, time.Millisecond},
	kindSync:  {time.Millisecond, 3 * time.Millisecond},
	kindQuery: {100 * time.Microsecond, 400 * time.Microsecond},
	kindWarm:  {0, 0},
	kindAwait: {50 * time.Microsecond, 200 * time.Microsecond},
}

func (p *latencyTracker) init(k kind) {
	p.fast, p.slow = int64(paceLimits[k][0]), int64(paceLimits[k][1])
	p.mean.Store(2 * p.slow)
}

// observe counts one command that took ns.
func (p *latencyTracker) observe(ns int64) {
	old := p.mean.Load()
	mean := old + (ns-old)/8
	p.mean.Store(mean) // a lost update costs one observation
	if in := p.inPlace.Load(); in && mean > p.slow {
		p.inPlace.Store(false)
	} else if !in && mean < p.fast {
		p.inPlace.Store(true)
	}
}

// stuck records that an inline command blocked for too long, and sends its kind to the workers.
func (p *latencyTracker) stuck() {
	p.inPlace.Store(false)
	p.mean.Store(2 * p.slow)
}

// clockOrigin is the origin of the clock that now reads.
var clockOrigin = time.Now()

// now is a monotonic clock, in ns, never 0.
func now() int64 { return int64(time.Since(clockOrigin)) + 1 }
