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

	// absolute matches a day, a time of day, AM or PM, an offset, the abbreviation of a zone, and a
	// year. Only the time of day is required.
	absolute = regexp.MustCompile(`^(?:(.+?)[ T])?(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?)(?: ?([AP]M)\b)?` +
		` ?([+-]\d\d(?::?\d\d)?)? ?([A-Z]{1,5})?(?: (\d{4}))?$`)

	// epoch matches seconds since 1970. Without an at sign, only ten digits count.
	epoch = regexp.MustCompile(`^(?:@(\d{1,10})|(\d{10}))(?:[.,](\d{1,9}))?$`)

	// fullZone matches a zone's name at the end of a time, such as Europe/Vienna.
	fullZone = regexp.MustCompile(` [A-Za-z]+(?:/[A-Za-z0-9_+-]+){1,2}$`)

	// age matches what systemctl status appends to a time.
	age = regexp.MustCompile(`; [^;]* ago$`)

	// dateLike matches the start of a date or a time in digits.
	dateLike = regexp.MustCompile(`^(\d+[-.]\d|\d{8}T)`)

	// weekday matches the day of the week before a date.
	weekday = regexp.MustCompile(`^(MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*,? `)
)

// Parse reads a time in the zone of now. A time of day means today even if it is in the future, so
// that a mistaken zone does not select a point of the day before. A time with whole seconds means
// the end of that second, so that the time shown for a point selects that point; only RFC 3339 is
// exact.
//
// A local time that a change of the clocks repeats or skips gives api.ErrInvalid with both
// readings.
func Parse(text string, now time.Time) (time.Time, error) {
	text = age.ReplaceAllString(strings.Join(strings.Fields(text), " "), "")
	for _, layout := range []string{time.RFC3339, "20060102T150405Z0700"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}

	if m := epoch.FindStringSubmatch(text); m != nil {
		return sinceEpoch(m[1]+m[2], m[3]).In(now.Location()), nil
	}

	if m := ago.FindStringSubmatch(strings.ToUpper(text)); m != nil {
		n, err := strconv.Atoi(strings.TrimSpace(m[1]))
		if err != nil { // "an hour"
			n = 1
		}
		return now.Add(-time.Duration(n) * units[m[2][0]]), nil
	}

	if name := fullZone.FindString(text); name != "" {
		zone, err := time.LoadLocation(name[1:])
		if err != nil {
			return time.Time{}, api.Advise(fmt.Errorf("%w: %s is not a known time zone", api.ErrInvalid, name[1:]),
				"give a name such as Europe/Vienna, or an offset such as +0100")
		}
		text, now = strings.TrimSuffix(text, name), now.In(zone)
	}

	return parseAbsolute(strings.ToUpper(text), now)
}

// ParseAbsolute reads a time that has a date and a zone, and so means the same everywhere and on
// every day. It does not accept digits alone, which are the number of a point.
func ParseAbsolute(text string) (_ time.Time, ok bool) {
	if strings.Trim(text, "0123456789") == "" {
		return time.Time{}, false
	}

	here, hereErr := Parse(text, time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC))
	there, thereErr := Parse(text, time.Date(2011, 1, 1, 0, 0, 0, 0, time.FixedZone("", 3600)))
	return here, hereErr == nil && thereErr == nil && here.Equal(there)
}

// sinceEpoch converts the digits of the seconds since 1970, and those of their fraction.
func sinceEpoch(whole, fraction string) time.Time {
	seconds, _ := strconv.ParseInt(whole, 10, 64) // the pattern ensures numbers
	if fraction == "" {
		return time.Unix(seconds, int64(time.Second-1))
	}
	nanoseconds, _ := strconv.ParseInt((fraction + "00000000")[:9], 10, 64)
	return time.Unix(seconds, nanoseconds)
}

// parseAbsolute reads a time of day, in upper case, with an optional day and zone.
func parseAbsolute(text string, now time.Time) (time.Time, error) {
	m := absolute.FindStringSubmatch(text)
	if m == nil {
		return time.Time{}, ErrNoTime
	}

	day := strings.TrimSpace(m[1] + " " + m[6]) // date(1) prints the year last
	clock, half, offset, zone := m[2], m[3], m[4], m[5]
	if fixed, ok := fixedZone(offset, zone); ok {
		now, zone = now.In(fixed), ""
	}

	date, validDate := parseDay(day, now)
	sinceMidnight, validClock := parseClock(clock, half)
	if !validDate || !validClock {
		return time.Time{}, ErrNoTime
	}

	t, err := inZone(date.Add(sinceMidnight), now.Location(), zone)
	wholeSeconds := strings.Count(clock, ":") == 2 && !strings.ContainsAny(clock, ".,")
	if err == nil && wholeSeconds {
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

// parseDay returns the start of a day, as a time in UTC. A day of the week must fit the date.
func parseDay(day string, now time.Time) (time.Time, bool) {
	today := wallOf(now).Truncate(24 * time.Hour)
	switch day {
	case "", "TODAY":
		return today, true
	case "YESTERDAY":
		return today.AddDate(0, 0, -1), true
	}

	// A day without a year is the last such day. Tomorrow counts as this year, so that a mistaken
	// zone does not select a point of the year before.
	named := weekday.FindString(day)
	day = strings.TrimPrefix(day, named)
	date, ok := parseDate(day)
	for year := today.Year() + 1; !ok && year >= today.Year()-1; year-- {
		date, ok = parseDate(day + " " + strconv.Itoa(year))
		ok = ok && !date.After(today.AddDate(0, 0, 1))
	}

	fits := named == "" || strings.EqualFold(named[:3], date.Format("Mon"))
	return date, ok && fits
}

func parseDate(text string) (time.Time, bool) {
	for _, layout := range []string{time.DateOnly, "2 Jan 2006", "Jan 2 2006"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// parseClock returns the time since midnight. half is AM, PM, or "" for a 24-hour clock.
func parseClock(clock, half string) (time.Duration, bool) {
	if strings.Count(clock, ":") == 1 {
		clock += ":00"
	}

	layout := time.TimeOnly
	if half != "" {
		layout = "3:04:05PM"
	}

	t, err := time.Parse(layout, clock+half)
	return t.Sub(t.Truncate(24 * time.Hour)), err == nil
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
