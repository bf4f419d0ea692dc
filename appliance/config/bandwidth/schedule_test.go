package bandwidth

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func at(t *testing.T, zone, text string) time.Time {
	t.Helper()
	loc, err := time.LoadLocation(zone)
	if err != nil {
		t.Fatal(err)
	}
	out, err := time.ParseInLocation("2006-01-02 15:04", text, loc)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestSchedule(t *testing.T) {
	const office = "08:00-18:00 mon-fri 20Mbit; else unlimited"
	const night = "22:00-06:00 fri,sat 1.5Gbit/s; sun 800kbit; 100mbit"
	for _, tc := range []struct {
		text, when string // 2026-11-23 is a Monday
		want       Rate
		next       string // "": it does not change
	}{
		{office, "2026-11-23 07:59", Unlimited, "2026-11-23 08:00"},
		{office, "2026-11-23 08:00", 20_000_000, "2026-11-23 18:00"},
		{office, "2026-11-27 18:00", Unlimited, "2026-11-30 08:00"},
		{night, "2026-11-27 21:59", 100_000_000, "2026-11-27 22:00"},
		{night, "2026-11-28 05:59", 1_500_000_000, "2026-11-28 06:00"},
		{night, "2026-11-29 05:59", 1_500_000_000, "2026-11-29 06:00"},
		{night, "2026-11-29 06:00", 800_000, "2026-11-30 00:00"},
		{night, "2026-11-30 00:00", 100_000_000, "2026-12-04 22:00"},
		{"unlimited", "2026-11-30 00:00", Unlimited, ""},
		{"sat-mon 1Mbit", "2026-11-30 23:59", 1_000_000, "2026-12-01 00:00"},
		{"00:00-24:00 1Mbit", "2026-11-30 23:59", 1_000_000, ""},
		{"01:30-03:30 1Mbit", "2026-10-25 02:30", 1_000_000, "2026-10-25 03:30"}, // the clock goes back at 03:00
		{"02:00-03:00 1Mbit", "2026-03-29 01:59", Unlimited, "2026-03-30 02:00"}, // that hour is missing
	} {
		s, err := Parse(tc.text, "Europe/Vienna")
		if err != nil {
			t.Fatal(err)
		}

		now := at(t, "Europe/Vienna", tc.when)
		next := ""
		if n := s.Next(now); !n.IsZero() {
			next = n.In(now.Location()).Format("2006-01-02 15:04")
		}
		if got := s.At(now.UTC()); got != tc.want || next != tc.next {
			t.Errorf("%q at %s: %s until %q, want %s until %q", tc.text, tc.when, got, next, tc.want, tc.next)
		}
	}

	var none *Schedule
	if none.At(time.Now()) != Unlimited || !none.Next(time.Now()).IsZero() {
		t.Error("no schedule limits")
	}
}

func TestScheduleIsRefused(t *testing.T) {
	for _, text := range []string{"", ";", "fast", "20Mbit mon-fri", "8-18 20Mbit", "08:00-18:00", "08:00-08:00 20Mbit", "25:00-26:00 20Mbit", "24:00-06:00 20Mbit",
		"08:60-18:00 20Mbit", "8:5-18:00 20Mbit", "mon-foo 20Mbit", "mon tue 20Mbit", "08:00-09:00 10:00-11:00 20Mbit", "-1Mbit", "0Mbit", "NaNMbit", "1kbit", "2e30Gbit",
		"else mon 20Mbit", "20MB"} {
		if _, err := Parse(text, ""); !errors.Is(err, ErrSchedule) {
			t.Errorf("%q: %v", text, err)
		}
	}
	if _, err := Parse("20Mbit", "Mars/Olympus"); !errors.Is(err, ErrSchedule) {
		t.Errorf("an unknown zone: %v", err)
	}
}

func TestRulesThatNeverApply(t *testing.T) {
	for text, dead := range map[string]string{
		"else 100Mbit; 00:00-24:00 1Mbit":                         "00:00-24:00 1Mbit",
		"20Mbit; else 100Mbit":                                    "else 100Mbit",
		"mon-fri 20Mbit; 08:00-18:00 tue 5Mbit; else 1Gbit":       "08:00-18:00 tue 5Mbit",
		"22:00-06:00 fri 20Mbit; 01:00-02:00 sat 5Mbit":           "01:00-02:00 sat 5Mbit",
		"mon 1Mbit; else 2Mbit; else 3Mbit":                       "else 3Mbit",
		"08:00-18:00 tue 5Mbit; mon-fri 20Mbit; else 1Gbit":       "",
		"22:00-06:00 fri 20Mbit; 01:00-02:00 fri 5Mbit":           "",
		"08:00-18:00 20Mbit; 18:00-08:00 100Mbit; else unlimited": "",
	} {
		s, err := Parse(text, "UTC")
		if err != nil {
			t.Fatal(err)
		}
		if err := s.CheckReachable(); dead == "" && err != nil || dead != "" && (!errors.Is(err, ErrSchedule) || !strings.Contains(err.Error(), dead)) {
			t.Errorf("%q: %v, want an error about %q", text, err, dead)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"08:00-18:00 mon-fri 20Mbit; else unlimited", "22:00-06:00 1Gbit", "sat,sun-tue 800kbit/s;;"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text, "UTC")
		if err != nil {
			return
		}
		now := time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)
		if r := s.At(now); r != Unlimited && r < RateMin {
			t.Errorf("%q: %d", text, r)
		}
	})
}
