package forecast

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

const (
	// SampleEvery is the least time between two samples that a Trend keeps.
	SampleEvery = 30 * time.Second

	samplesKept = 240         // two hours
	periodMin   = time.Minute // shortest measurement for a forecast
)

// Trend holds the recent usage of one file system. The zero value has no samples.
type Trend struct{ samples []sample }

type sample struct {
	at   time.Time
	used uint64
}

// Add records the used bytes, unless the previous sample is younger than SampleEvery.
func (t *Trend) Add(at time.Time, used uint64) {
	if n := len(t.samples); n == 0 || at.Sub(t.samples[n-1].at) >= SampleEvery {
		t.samples = append(t.samples[max(0, n+1-samplesKept):], sample{at, used})
	}
}

// Extrapolate returns s with its growth and the time until it is full, if the usage has grown.
func (t Trend) Extrapolate(s api.Space) api.Space {
	if len(t.samples) == 0 {
		return s
	}
	first, last := t.samples[0], t.samples[len(t.samples)-1]
	if period := last.at.Sub(first.at); period >= periodMin && last.used > first.used {
		s.GrowthBytes = float64(last.used-first.used) / period.Seconds()
		s.FullSeconds = float64(s.FreeBytes) / s.GrowthBytes
	}
	return s
}

// Name returns the path and the uses of a file system.
func Name(s api.Space) string { return s.Path + " (" + strings.Join(s.Uses, ", ") + ")" }

// Text returns the free space, and the forecast if that lies within a year.
func Text(s api.Space) string {
	text := fmt.Sprintf("%s free of %s", humanize.IBytes(s.FreeBytes), humanize.IBytes(s.SizeBytes))
	left, unit := s.FullSeconds/60, "minute"
	switch hours := left / 60; {
	case left == 0 || hours > 365*24:
		return text
	case hours >= 48:
		left, unit = hours/24, "day"
	case hours >= 2:
		left, unit = hours, "hour"
	}
	return fmt.Sprintf("%s; full in about %s if all programs together keep adding %s per hour", text, english.Plural(max(1, int(math.Round(left))), unit, ""), humanize.IBytes(uint64(s.GrowthBytes*3600)))
}

// Outage describes the free space that adopted disks need. action is empty if the file system has
// that much.
func Outage(s api.Space) (text, action string) {
	text = fmt.Sprintf("to keep the adopted disks writable during an outage, the gateway needs %s of free space in %s, which has %s",
		humanize.IBytes(s.OutageBytes), s.Path, humanize.IBytes(s.FreeBytes))
	if s.FreeBytes < s.OutageBytes {
		action = "free some space there, enlarge the file system, or lower log_budget"
	}
	return text, action
}
