package pointtime

import (
	"errors"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/weirstor/weir/admin/api"
)

func testNow(t testing.TB) time.Time {
	vienna, err := time.LoadLocation("Europe/Vienna")
	if err != nil {
		t.Fatal(err)
	}
	return time.Date(2026, 12, 24, 14, 20, 0, 0, vienna)
}

// times maps texts to their meaning in UTC, or to "" if they are not times.
var times = map[string]string{
	"14:00": "12-24 13:00:00", "9:05": "12-24 08:05:00", "23:00": "12-24 22:00:00", "today 14:00": "12-24 13:00:00",
	"14:00:30": "12-24 13:00:30.999", "Yesterday  23:00": "12-23 22:00:00", "2026-12-20 14:00": "12-20 13:00:00",
	"2026-12-20T14:00": "12-20 13:00:00", "2026-12-20T14:00Z": "12-20 14:00:00", "2026-12-20T14:00:01-02:00": "12-20 16:00:01",
	"10 minutes ago": "12-24 13:10:00", "an hour ago": "12-24 12:20:00", "90s ago": "12-24 13:18:30", "2 days ago": "12-22 13:20:00",
	"2026-10-25 02:30 +02:00": "10-25 00:30:00", "2026-10-25 02:30:00 +0100": "10-25 01:30:00.999", "2026-10-25T02:30+02:00": "10-25 00:30:00",
	"2026-10-25 00:30 UTC": "10-25 00:30:00", "2026-10-25 00:30:00Z": "10-25 00:30:00.999", "2026-10-25 02:30 CEST": "10-25 00:30:00",
	"2026-10-25 02:30:00.25+01": "10-25 01:30:00.25", "2026-12-20 14:00 -0330": "12-20 17:30:00", "13:00 utc": "12-24 13:00:00",
	"2026-12-20 14:00:00.5 +0100 CET": "12-20 13:00:00.5", "20 Dec 2026 14:00": "12-20 13:00:00", "20261220T140000Z": "12-20 14:00:00",
	"Sun, 20 Dec 2026 14:00:00 +0100": "12-20 13:00:00.999", "2026-10-25 03:00": "10-25 02:00:00", "2026-03-29 03:00": "03-29 01:00:00",
	"": "", "1400": "", "25:00": "", "2026-12-20": "", "yesterday": "", "1 month ago": "", "-5 minutes ago": "", "99999 weeks ago": "", "nightly": "",
	"Dec 04 14:06:56": "12-04 13:06:56.999", "Dec  4 14:06:56.25": "12-04 13:06:56.25", "Sun 2026-12-20 14:00:00 CET": "12-20 13:00:00.999",
	"Sun 2026-12-20 14:00:00 CET; 4 days ago": "12-20 13:00:00.999", "Sun Dec 20 14:00:00 CET 2026": "12-20 13:00:00.999",
	"Sun Dec 20 02:00:00 PM CET 2026": "12-20 13:00:00.999", "Sun 20 Dec 2026 02:00:00 PM UTC": "12-20 14:00:00.999",
	"Sun Dec 20 14:00:00 -03 2026": "12-20 17:00:00.999", "2:06 PM": "12-24 13:06:00", "12:06am": "12-23 23:06:00",
	"@1798117200": "12-24 13:00:00.999", "1798117200.25": "12-24 13:00:00.25", "2026-12-20 14:00:00,25": "12-20 13:00:00.25",
	"2026-12-20 14:00 America/New_York": "12-20 19:00:00", "Mon 2026-12-20 14:00": "", "Sun 14:00": "", "14:06 PM": "", "4711": "",
	"run 14:00": "", "2026-02-30 14:00": "",
}

func TestParse(t *testing.T) {
	for text, want := range times {
		at, err := Parse(text, testNow(t))
		if got := at.UTC().Format("01-02 15:04:05.999"); want == "" && !errors.Is(err, ErrNoTime) || want != "" && (err != nil || got != want) {
			t.Errorf("%q is %s, %v; want %q", text, got, err, want)
		}
	}
}

func TestClockChangesAreRefusedWithBothReadings(t *testing.T) {
	for text, why := range map[string]string{"2026-10-25 02:30": "twice", "2026-03-29 02:30": "did not occur"} {
		_, err := Parse(text, testNow(t))
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), why) {
			t.Fatalf("%q: %v", text, err)
		}
		if advice := api.ProblemOf(err).Action; !strings.Contains(advice, text+":00 +0100") || !strings.Contains(advice, text+":00 +0200") {
			t.Errorf("%q: the advice is %q", text, advice)
		}
	}
}

// A printed time selects the point that it was printed for, also in the hour that occurs twice.
func TestPrintedTimesAreReadBack(t *testing.T) {
	now := testNow(t)
	for i := range 12 {
		point := time.Date(2026, 10, 24, 23, 20*i, 7, 5e8, time.UTC).In(now.Location())
		text := Format(point)
		at, err := Parse(text, now)
		if err != nil || at.Before(point) || at.Sub(point) >= time.Second || strings.Contains(text, "+") != (point.Hour() == 2) {
			t.Errorf("%v is printed as %q and read as %v, %v", point, text, at, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range times {
		f.Add(text)
	}
	now := testNow(f)
	f.Fuzz(func(t *testing.T, text string) {
		if at, err := Parse(text, now); err != nil && !at.IsZero() || ago.MatchString(strings.ToUpper(text)) && at.After(now) {
			t.Errorf("%q is %s, %v", text, at, err)
		}
	})
}

func TestDayWithoutAYearIsTheLastSuchDay(t *testing.T) {
	for text, want := range map[string]int{"Dec 24 10:00": 2026, "Dec 25 00:10": 2026, "Dec 31 10:00": 2025, "Jan 02 10:00": 2026} {
		if at, err := Parse(text, testNow(t)); err != nil || at.Year() != want {
			t.Errorf("%q is %v, %v; want the year %d", text, at, err, want)
		}
	}
}

func TestAnswerSaysWhatIsMissing(t *testing.T) {
	point := time.Date(2026, 12, 24, 14, 0, 0, 0, time.Local)
	asked, next := point.Add(17*time.Second), point.Add(time.Minute)
	for state, want := range map[string]string{
		api.CoverageComplete: "nothing changed until then",
		api.CoverageMissing:  "changes between 14:00:02 and 14:00:17 are missing; the next point is from " + Zoned(next),
		api.CoverageUnknown:  "Weir cannot tell whether changes between 14:00:02 and 14:00:17 are missing; the next point is from " + Zoned(next),
	} {
		c := &api.Coverage{Point: point, State: state, From: point.Add(2 * time.Second), Next: next}
		if got := Answer(point, asked, c); got != "17s before the requested time; "+want {
			t.Errorf("%s: %s", state, got)
		}
		if got := Answer(point.Add(-time.Second), asked, c); got != "18s before the requested time" {
			t.Errorf("%s, for another point: %s", state, got)
		}
	}

	if got := Answer(point, asked, nil); !strings.Contains(got, "cannot tell") {
		t.Errorf("from an older daemon: %s", got)
	}
}

func TestUnknownFormGetsAnExample(t *testing.T) {
	for label, example := range map[string]bool{"half past two": true, "24.12.2026": true, "nightly": false, "47": false} {
		err := NotFound(label)
		if !errors.Is(err, api.ErrNotFound) || strings.Contains(err.Error(), "minutes ago") != example {
			t.Errorf("%q: %v", label, err)
		}
	}
}
