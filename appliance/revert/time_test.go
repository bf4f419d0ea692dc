package revert

import (
	"testing"
	"time"
)

var testNow = time.Date(2026, 12, 24, 14, 20, 0, 0, time.FixedZone("", 3600))

// times are texts with what they mean in UTC; "": no time.
var times = map[string]string{
	"14:00": "12-24 13:00:00", "9:05": "12-24 08:05:00", "23:00": "12-24 22:00:00", "today 14:00": "12-24 13:00:00",
	"14:00:30": "12-24 13:00:30.999", "Yesterday  23:00": "12-23 22:00:00", "2026-12-20 14:00": "12-20 13:00:00",
	"2026-12-20T14:00": "12-20 13:00:00", "2026-12-20T14:00Z": "12-20 14:00:00", "2026-12-20T14:00:01-02:00": "12-20 16:00:01",
	"10 minutes ago": "12-24 13:10:00", "an hour ago": "12-24 12:20:00", "90s ago": "12-24 13:18:30", "2 days ago": "12-22 13:20:00",
	"": "", "1400": "", "25:00": "", "2026-12-20": "", "yesterday": "", "1 month ago": "", "-5 minutes ago": "", "99999 weeks ago": "", "nightly": "",
}

func TestParseTime(t *testing.T) {
	for text, want := range times {
		at, ok := ParseTime(text, testNow)
		if got := at.UTC().Format("01-02 15:04:05.999"); ok != (want != "") || ok && got != want {
			t.Errorf("%q is %s, %v; want %q", text, got, ok, want)
		}
	}
}

func FuzzParseTime(f *testing.F) {
	for text := range times {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if at, ok := ParseTime(text, testNow); !ok && !at.IsZero() || ago.MatchString(text) && at.After(testNow) {
			t.Errorf("%q is %s, %v", text, at, ok)
		}
	})
}
