package pointtime

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Forms lists examples of the input of Parse.
const Forms = `14:00, "yesterday 14:00", "2026-12-24 14:00:30", "2026-12-24 14:00 +0100", 2026-12-24T13:00:00Z or "10 minutes ago"`

// WithOffset is the layout of a time that means the same in every zone.
const WithOffset = time.DateTime + " -0700"

// ErrNoTime reports that a text does not have the form of a time.
var ErrNoTime = errors.New("not a time")

var (
	ago   = regexp.MustCompile(`^(\d{1,4} ?|AN? )(S|SECS?|SECONDS?|M|MINS?|MINUTES?|H|HOURS?|D|DAYS?|W|WEEKS?) AGO$`)
	units = map[byte]time.Duration{
		'S': time.Second,
		'M': time.Minute,
		'H': time.Hour,
		'D': 24 * time.Hour,
		'W': 7 * 24 * time.Hour,
	}

	// absolute matches a day, a time of day, an offset and the name of a zone. Only the time of day
	// is required.
	absolute = regexp.MustCompile(`^(?:(.+?)[ T])?(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?) ?([+-]\d\d(?::?\d\d)?)? ?([A-Z]{1,5})?$`)
)

// Parse reads a time in the zone of now. A time of day means today even if it is in the future, so
// that a mistaken zone does not select a point of the day before. A time with whole seconds means
// the end of that second, so that the time shown for a point selects that point; only RFC 3339 is
// exact.
//
// A local time that a change of the clocks repeats or skips gives api.ErrInvalid with both
// readings.
func Parse(text string, now time.Time) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "20060102T150405Z0700"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}

	upper := strings.Join(strings.Fields(strings.ToUpper(text)), " ")
	if m := ago.FindStringSubmatch(upper); m != nil {
		n, err := strconv.Atoi(strings.TrimSpace(m[1]))
		if err != nil { // "an hour"
			n = 1
		}
		return now.Add(-time.Duration(n) * units[m[2][0]]), nil
	}

	m := absolute.FindStringSubmatch(upper)
	if m == nil {
		return time.Time{}, ErrNoTime
	}

	day, clock, offset, zone := m[1], m[2], m[3], m[4]
	if fixed, ok := fixedZone(offset, zone); ok {
		now, zone = now.In(fixed), ""
	}

	wall, ok := wallClock(day, clock, now)
	if !ok {
		return time.Time{}, ErrNoTime
	}

	t, err := inZone(wall, now.Location(), zone)
	if err == nil && strings.Count(clock, ":") == 2 && !strings.Contains(clock, ".") {
		t = t.Add(time.Second - 1)
	}
	return t, err
}

// fixedZone returns the zone that an offset or a name of UTC stands for.
func fixedZone(offset, name string) (*time.Location, bool) {
	if offset == "" {
		return time.UTC, name == "Z" || name == "UTC" || name == "GMT"
	}
	digits := (strings.ReplaceAll(offset[1:], ":", "") + "00")[:4]
	n, _ := strconv.Atoi(offset[:1] + digits) // the pattern ensures a number
	return time.FixedZone("", (n/100*60+n%100)*60), true
}

// wallClock returns what a clock shows, as a time in UTC.
func wallClock(day, clock string, now time.Time) (time.Time, bool) {
	switch day {
	case "", "TODAY":
		day = now.Format(time.DateOnly)
	case "YESTERDAY":
		day = wallOf(now).AddDate(0, 0, -1).Format(time.DateOnly)
	}

	if strings.Count(clock, ":") == 1 {
		clock += ":00"
	}

	for _, layout := range []string{time.DateOnly, "2 Jan 2006", "Mon, 2 Jan 2006"} {
		if t, err := time.Parse(layout+" "+time.TimeOnly, day+" "+clock); err == nil {
			return t, true
		}
	}

	return time.Time{}, false
}

func wallOf(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// readings interprets a wall clock with each offset that loc has around that time, and says at
// which of these instants the clocks in loc really show it.
func readings(wall time.Time, loc *time.Location) (all, shown []time.Time) {
	for _, near := range []time.Time{wall.AddDate(0, 0, -1), wall.AddDate(0, 0, 1)} {
		name, offset := near.In(loc).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(time.FixedZone(name, offset))
		if slices.ContainsFunc(all, t.Equal) {
			continue
		}
		if all = append(all, t); wallOf(t.In(loc)).Equal(wall) {
			shown = append(shown, t)
		}
	}
	return all, shown
}

// inZone returns the instant at which the clocks in loc show wall. name is the abbreviation that
// the user gave for the zone, or "".
func inZone(wall time.Time, loc *time.Location, name string) (time.Time, error) {
	all, shown := readings(wall, loc)
	if name != "" {
		if i := slices.IndexFunc(all, func(t time.Time) bool { return strings.EqualFold(t.Location().String(), name) }); i >= 0 {
			return all[i], nil
		}
		return time.Time{}, api.Advise(fmt.Errorf("%w: %s is not this machine's time zone on that day", api.ErrInvalid, name), "give an offset instead, such as +0100")
	}

	if len(shown) == 1 {
		return shown[0].In(loc), nil
	}

	what := "occurred twice, because the clocks were set back"
	if len(shown) == 0 {
		what = "did not occur, because the clocks were set forward"
	}

	return time.Time{}, api.Advise(fmt.Errorf("%w: the local time %s %s", api.ErrInvalid, wall.Format(time.DateTime), what),
		"give the offset too: %q or %q", all[0].Format(WithOffset), all[len(all)-1].Format(WithOffset))
}

// Format returns the date and time of t in its zone, with the offset if they occur twice there.
func Format(t time.Time) string {
	if _, shown := readings(wallOf(t), t.Location()); len(shown) > 1 {
		return t.Format(WithOffset)
	}
	return t.Format(time.DateTime)
}

// Gap says how far a point lies before the time that was asked for.
func Gap(point, asked time.Time) string {
	switch gap := asked.Sub(point).Truncate(time.Second); {
	case gap < 0:
		return (-gap).String() + " after the requested time"
	case gap == 0:
		return "at the requested time"
	case gap >= 48*time.Hour:
		return fmt.Sprintf("%d days and %d hours before the requested time", gap/(24*time.Hour), gap%(24*time.Hour)/time.Hour)
	default:
		return gap.String() + " before the requested time"
	}
}
