package volumes

import (
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// groupReading is the state of a group's counters.
type groupReading struct {
	written, sent uint64
	lag           time.Duration
}

// activityLog turns readings of all groups into sums by minute. It is safe for concurrent use.
type activityLog struct {
	mu      sync.Mutex
	minutes []api.TrafficMinute // oldest first
	last    map[counters]groupReading
	lastAt  time.Time // zero before start
}

// start sets the minutes that an earlier process has saved, and marks the start of this one. The
// file has no checksum, and the searches rely on the order of the minutes, so a list that is out of
// order is dropped.
func (l *activityLog) start(now time.Time, saved []api.TrafficMinute) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.IsSortedFunc(saved, func(a, b api.TrafficMinute) int { return a.Start.Compare(b.Start) }) {
		l.minutes = saved
	}
	l.lastAt = now
	l.minuteLocked(now).Started = true
}

// record adds the increase since the last readings to the current minute. Both functions are called
// under the lock, to keep readings in order.
func (l *activityLog) record(clock func() time.Time, read func() map[counters]groupReading) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.lastAt.IsZero() {
		return
	}

	now := clock()
	m := l.minuteLocked(now)
	m.Seconds += min(max(now.Sub(l.lastAt), 0), time.Minute).Round(time.Millisecond).Seconds() // the clock may have been set

	readings := read()
	for source, reading := range readings {
		last := l.last[source]
		m.Written += reading.written - min(last.written, reading.written) // the sum falls when a volume is deleted
		m.Sent += reading.sent - min(last.sent, reading.sent)
		m.LagSeconds = max(m.LagSeconds, reading.lag.Round(time.Millisecond).Seconds())
	}

	l.last = readings
	l.lastAt = now
}

// minuteLocked returns the minute of now. It drops the minutes that are older than a day, and those
// recorded while the clock was ahead.
func (l *activityLog) minuteLocked(now time.Time) *api.TrafficMinute {
	start := now.UTC().Truncate(time.Minute)
	find := func(at time.Time) int {
		i, _ := slices.BinarySearchFunc(l.minutes, at, func(m api.TrafficMinute, at time.Time) int { return m.Start.Compare(at) })
		return i
	}
	l.minutes = l.minutes[:find(start.Add(time.Minute))]
	l.minutes = l.minutes[find(start.Add(-trafficPeriod)):]
	if find(start) == len(l.minutes) {
		l.minutes = append(l.minutes, api.TrafficMinute{Start: start})
	}
	return &l.minutes[len(l.minutes)-1]
}

// day returns a copy of the minutes.
func (l *activityLog) day() []api.TrafficMinute {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.minutes)
}
