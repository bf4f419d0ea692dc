package volumes

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/replicate/codec"
)

// trafficPeriod is the time for which an hour's sums are kept after that hour has ended.
const trafficPeriod = 24 * time.Hour

// classBytes has a number for each classify.Class.
type classBytes [len(codec.EncodingCounts{})]uint64

// trafficSums are the bytes that were packaged.
type trafficSums struct {
	Changed classBytes `json:"changed"`
	Sent    classBytes `json:"sent"`
}

func sumsOf(counts codec.EncodingCounts) (sums trafficSums) {
	for class := range counts {
		for _, n := range counts[class] {
			sums.Changed[class] += n.Bytes
			sums.Sent[class] += n.Wire
		}
	}
	return sums
}

// trafficHour has the sums of one hour.
type trafficHour struct {
	Start time.Time `json:"start"`
	trafficSums
}

// counters identifies the counters of a group, which start at zero whenever the group is opened.
type counters struct {
	group  string
	opened int64 // Unix nanoseconds
}

// trafficReading is the state of a volume's counters.
type trafficReading struct {
	source counters
	trafficSums
}

// trafficLog turns readings of counters into sums by hour. Its maps are keyed by volume ID. It is
// safe for concurrent use.
type trafficLog struct {
	mu      sync.Mutex
	hours   map[string][]trafficHour
	last    map[string]trafficReading
	unsaved bool
}

// record adds the increase since the volume's last reading to the hour of now. read is called under
// the lock, to keep readings in order.
func (l *trafficLog) record(now time.Time, read func() map[string]trafficReading) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.last == nil {
		l.last = map[string]trafficReading{}
	}

	for volume, reading := range read() {
		last := l.last[volume]
		if last.source != reading.source {
			last = trafficReading{}
		}

		l.last[volume] = reading
		if reading.trafficSums == last.trafficSums {
			continue
		}

		hour := l.hourLocked(volume, now)
		hour.Changed.addIncrease(last.Changed, reading.Changed)
		hour.Sent.addIncrease(last.Sent, reading.Sent)
		l.unsaved = true
	}
}

func (b *classBytes) addIncrease(from, to classBytes) {
	for class := range b {
		b[class] += to[class] - min(from[class], to[class])
	}
}

func (l *trafficLog) hourLocked(volume string, now time.Time) *trafficHour {
	if l.hours == nil {
		l.hours = map[string][]trafficHour{}
	}
	start := now.Truncate(time.Hour)
	i := slices.IndexFunc(l.hours[volume], func(h trafficHour) bool { return h.Start.Equal(start) })
	if i < 0 {
		i = len(l.hours[volume])
		l.hours[volume] = append(l.hours[volume], trafficHour{Start: start})
	}
	return &l.hours[volume][i]
}

func periodStart(now time.Time) time.Time { return now.Truncate(time.Hour).Add(-trafficPeriod) }

// expired also reports an hour that was recorded while the clock was ahead.
func (h trafficHour) expired(now time.Time) bool {
	return h.Start.Before(periodStart(now)) || h.Start.After(now.Add(time.Hour))
}

// day sums the hours of a volume.
func (l *trafficLog) day(volume string, now time.Time) api.VolumeTraffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	return sumHours(l.hours[volume], now)
}

// dayOfAll sums the hours of all volumes.
func (l *trafficLog) dayOfAll(now time.Time) api.VolumeTraffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	return sumHours(slices.Concat(slices.Collect(maps.Values(l.hours))...), now)
}

func sumHours(hours []trafficHour, now time.Time) api.VolumeTraffic {
	out := api.VolumeTraffic{Since: periodStart(now)}
	for class := range len(classBytes{}) {
		sum := api.ClassTraffic{Class: classify.Class(class).String()}
		for _, h := range hours {
			if !h.expired(now) {
				sum.Changed += h.Changed[class]
				sum.Sent += h.Sent[class]
			}
		}
		out.Classes = append(out.Classes, sum)
	}

	return out
}

// takeUnsaved drops the expired hours, and returns a copy of the others. It returns nil if nothing
// was added since the last call.
func (l *trafficLog) takeUnsaved(now time.Time) map[string][]trafficHour {
	l.mu.Lock()
	defer l.mu.Unlock()

	if !l.unsaved {
		return nil
	}

	l.unsaved = false
	for volume, hours := range l.hours {
		l.hours[volume] = slices.DeleteFunc(hours, func(h trafficHour) bool { return h.expired(now) })
	}

	maps.DeleteFunc(l.hours, func(_ string, hours []trafficHour) bool { return len(hours) == 0 })
	out := make(map[string][]trafficHour, len(l.hours))
	for volume, hours := range l.hours {
		out[volume] = slices.Clone(hours)
	}

	return out
}

// restore sets the hours that an earlier process has saved.
func (l *trafficLog) restore(hours map[string][]trafficHour) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hours = hours
	l.last = nil
}
