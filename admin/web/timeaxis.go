package web

import "time"

const (
	day = 24 * time.Hour

	slotsMax = 64
	ticksMax = 6 // their labels fit on a phone
	axisMin  = 15 * time.Second
)

// timeAxis is a period that is divided into slots of equal length. It includes from, but not to.
type timeAxis struct {
	from, to time.Time
	slot     time.Duration
}

// axisOf returns an axis that includes both times. Its slots begin at round times, so that a new
// point does not regroup the others.
func axisOf(first, last time.Time) timeAxis {
	span := max(last.Sub(first), axisMin)
	slot := roundStep(span / (slotsMax - 2))
	return timeAxis{last.Add(-span).Truncate(slot), last.Truncate(slot).Add(slot), slot}
}

// roundStep rounds a duration up to a divisor or a multiple of a day.
func roundStep(least time.Duration) time.Duration {
	const s, m, h = time.Second, time.Minute, time.Hour
	for _, step := range []time.Duration{s, 2 * s, 5 * s, 15 * s, 30 * s, m, 2 * m, 5 * m, 15 * m, 30 * m, h, 2 * h, 3 * h, 6 * h, 12 * h} {
		if step >= least {
			return step
		}
	}
	return (least + day - 1).Truncate(day)
}

func (a timeAxis) contains(t time.Time) bool { return !t.Before(a.from) && t.Before(a.to) }

// index returns the number of the slot that contains a time.
func (a timeAxis) index(t time.Time) int { return int(t.Sub(a.from) / a.slot) }

// start returns the time at which a slot begins.
func (a timeAxis) start(index int) time.Time { return a.from.Add(time.Duration(index) * a.slot) }

func (a timeAxis) middle() time.Time { return a.from.Add(a.to.Sub(a.from) / 2) }

// percent returns the position of a time.
func (a timeAxis) percent(t time.Time) float64 {
	return 100 * float64(t.Sub(a.from)) / float64(a.to.Sub(a.from))
}

// tick is a label on a timeAxis.
type tick struct {
	X    float64 // percent
	Text string
}

// ticks returns labels at round local times. Midnight is labelled with the date.
func (a timeAxis) ticks() (out []tick) {
	first := a.from.Local()
	step := roundStep(a.to.Sub(a.from) / ticksMax)
	if step < time.Minute { // labels with seconds are longer
		step = roundStep(a.to.Sub(a.from) / (ticksMax - 2))
	}

	for wall := time.Duration(0); ; wall += step {
		t := time.Date(first.Year(), first.Month(), first.Day(), 0, int(wall.Minutes()), int(wall%time.Minute/time.Second), 0, time.Local)
		layout := "15:04"
		switch {
		case !t.Before(a.to):
			return out
		case step > 60*day:
			layout = "Jan 2006"
		case step < time.Minute:
			layout = time.TimeOnly
		case wall%day == 0:
			layout = "2 Jan"
		}

		// A label at the edge would be cut off, and a time that the clocks have skipped would
		// repeat another.
		if x := a.percent(t); x > 4 && x < 96 && (len(out) == 0 || x > out[len(out)-1].X) {
			out = append(out, tick{x, t.Format(layout)})
		}
	}
}
