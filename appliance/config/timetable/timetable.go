package timetable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const day = 24 * time.Hour

var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"} // in the order of time.Weekday

// Times is a valid timetable. Its times follow the wall clock of its zone.
type Times struct {
	every time.Duration
	first time.Duration // each day's first time
	days  []time.Weekday
	zone  *time.Location
}

// Parse validates a timetable. Its error is api.ErrInvalid, and names the field.
func Parse(s api.Timetable) (t Times, err error) {
	invalid := func(field, format string, args ...any) (Times, error) {
		return Times{}, api.At(field, fmt.Errorf("%w: %s", api.ErrInvalid, fmt.Sprintf(format, args...)))
	}

	const secondsPerDay = int64(day / time.Second)
	every := cmp.Or(s.EverySeconds, secondsPerDay)
	if every < 0 || every%60 != 0 || secondsPerDay%every != 0 {
		return invalid("every_seconds", "the interval must be whole minutes that divide a day, such as 15m, 6h or 1d; for once a week, name the weekday")
	}

	t.every = time.Duration(every) * time.Second
	at, err := time.Parse("15:04", cmp.Or(s.At, "00:00"))
	if err != nil {
		return invalid("at", "%q is not a time of day such as 02:30", s.At)
	}

	t.first = (time.Duration(at.Hour())*time.Hour + time.Duration(at.Minute())*time.Minute) % t.every
	for _, name := range s.Days {
		i := slices.Index(weekdays, strings.ToLower(name))
		if i < 0 {
			return invalid("days", "%q is not one of the weekdays %s", name, strings.Join(weekdays, ", "))
		}
		t.days = append(t.days, time.Weekday(i))
	}

	if t.zone, err = time.LoadLocation(cmp.Or(s.Zone, "Local")); err != nil {
		return invalid("zone", "%q is not a time zone such as Europe/Vienna", s.Zone)
	}
	return t, nil
}

// Next returns the first time after since. A time of day that a change of the clocks repeats counts
// once, and one that it skips moves by the size of the change.
func (t Times) Next(since time.Time) time.Time {
	year, month, date := since.In(t.zone).Date()
	for ; ; date++ {
		if len(t.days) > 0 && !slices.Contains(t.days, time.Date(year, month, date, 0, 0, 0, 0, time.UTC).Weekday()) {
			continue
		}
		for clock := t.first; clock < day; clock += t.every {
			if at := time.Date(year, month, date, 0, int(clock/time.Minute), 0, 0, t.zone); at.After(since) {
				return at
			}
		}
	}
}

// Due reports whether one of the times has come after since. It also reports true if the clock was
// set back far, because the schedule would otherwise pause until the clock catches up.
func (t Times) Due(since, now time.Time) bool {
	return !now.Before(t.Next(since)) || since.Sub(now) > t.every
}

// Count returns how many times a period has on average.
func (t Times) Count(period time.Duration) int64 {
	return int64(period/t.every) * int64(cmp.Or(len(t.days), 7)) / 7
}
