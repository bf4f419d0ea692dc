package admin

import (
	"testing"
	"time"
)

func TestOnlyAnAbsoluteTimeReplacesAPoint(t *testing.T) {
	for label, want := range map[string]string{
		"2026-12-24T13:00:00Z":      "2026-12-24T13:00:00Z",
		"2026-12-24 14:00:30 +0100": "2026-12-24T13:00:30.999999999Z",
		"2026-12-24 14:00":          "",
		"14:00":                     "",
		"14:00 +0100":               "",
		"10 minutes ago":            "",
		"1798117230":                "",
		"monday":                    "",
		"":                          "",
	} {
		var at time.Time
		copyTime(label, &at)

		got := ""
		if !at.IsZero() {
			got = at.UTC().Format(time.RFC3339Nano)
		}
		if got != want {
			t.Errorf("%q gives the time %q, want %q", label, got, want)
		}
	}
}
