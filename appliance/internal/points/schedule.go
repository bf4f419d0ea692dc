package points

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// scheduledMax limits the snapshots that one schedule keeps at a time.
const scheduledMax = 1000

var weekdays = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"} // in the order of time.Weekday

// timetable holds the times of a schedule, which follow the wall clock of its zone.
type timetable struct {
	every time.Duration
	first time.Duration // time of day of each day's first snapshot
	days  []time.Weekday
	zone  *time.Location
}

// parseSchedule validates a schedule.
func parseSchedule(s api.ScheduleSet) (t timetable, err error) {
	invalid := func(field, format string, args ...any) (timetable, error) {
		return timetable{}, api.At(field, fmt.Errorf("%w: %s", api.ErrInvalid, fmt.Sprintf(format, args...)))
	}
	const secondsPerDay = int64(day / time.Second)
	every := cmp.Or(s.EverySeconds, secondsPerDay)
	if every < 0 || every%60 != 0 || secondsPerDay%every != 0 {
		return invalid("every_seconds", "the interval must be whole minutes that divide a day, such as 15m, 6h or 1d; for a weekly snapshot, name the weekday")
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
	life, err := lifetimeOf(s.ExpireSeconds)
	if err != nil {
		return t, err
	}
	if life.Keep == 0 {
		return invalid("expire_seconds", "scheduled snapshots need an expiry")
	}
	if kept := int64(life.Keep/t.every) * int64(cmp.Or(len(t.days), 7)) / 7; kept > scheduledMax {
		return invalid("expire_seconds", "the schedule would keep %d snapshots at a time, and the limit is %d", kept, scheduledMax)
	}
	return t, nil
}

// next returns the first scheduled time after since. A time of day that a change of the clocks repeats counts once, and one that it
// skips moves by the size of the change.
func (t timetable) next(since time.Time) time.Time {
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
