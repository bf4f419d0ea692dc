package revert

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// TimeForms lists examples of the input of ParseTime.
const TimeForms = `14:00, "yesterday 14:00", "2026-12-24 14:00:30", 2026-12-24T13:00:00Z or "10 minutes ago"`

var (
	ago   = regexp.MustCompile(`^(\d{1,4} ?|an? )(s|secs?|seconds?|m|mins?|minutes?|h|hours?|d|days?|w|weeks?) ago$`)
	units = map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': 24 * time.Hour, 'w': 7 * 24 * time.Hour}
)

// ParseTime parses a user's time in the zone of now. A time of day means today even if it is in the future, so that a mistaken zone
// does not revert by a whole day. A time with seconds and no zone means the end of that second, so that the time shown for a point
// in a list selects that point.
func ParseTime(text string, now time.Time) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	text = strings.Join(strings.Fields(strings.ToLower(text)), " ")
	if m := ago.FindStringSubmatch(text); m != nil {
		n, err := strconv.Atoi(strings.TrimSpace(m[1]))
		if err != nil { // "an hour"
			n = 1
		}
		return now.Add(-time.Duration(n) * units[m[2][0]]), true
	}
	today := now.Format(time.DateOnly)
	text = strings.NewReplacer("yesterday", now.AddDate(0, 0, -1).Format(time.DateOnly), "today", today, "t", " ").Replace(text)
	if !strings.Contains(text, " ") {
		text = today + " " + text
	}
	if t, err := time.ParseInLocation(time.DateTime, text, now.Location()); err == nil {
		return t.Truncate(time.Second).Add(time.Second - 1), true
	}
	t, err := time.ParseInLocation("2006-01-02 15:04", text, now.Location())
	return t, err == nil
}
