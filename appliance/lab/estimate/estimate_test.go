package estimate

import (
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/classify/trace"
)

// TestByHand checks a worked example: three epochs of 1, 3 and 0 Mbit, one per second, over 1
// Mbit/s. The first is sealed at 1 s and arrives at 2 s: lag 2. The second is sealed at 2 s and
// arrives at 5 s, with its oldest write from 1 s: lag 4. The third is sealed at 3 s and waits until
// 5 s: lag 3.
func TestByHand(t *testing.T) {
	epochs := []trace.Epoch{{Host: 1_000_000, Wire: 125_000}, {Host: 1_000_000, Wire: 375_000}, {Host: 0, Wire: 0}}
	got, err := Simulate(epochs, "1mbit", 1e6, Options{Interval: time.Second, Objective: 3500 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}

	want := Answer{
		Name:      "1mbit",
		P50:       3,
		P95:       4,
		Max:       4,
		Met:       false,
		Busy:      4.0 / 5,
		Left:      2,
		Wire:      500_000,
		Host:      2_000_000,
		Saved:     0.75,
		BlocksMax: 17 - 1,
	} // 8 s each: the second arrives at 17 s

	if got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}

	fast, err := Simulate(epochs, "1gbit", 1e9, Options{
		Interval:  time.Second,
		Objective: 3500 * time.Millisecond,
		RoundTrip: 10 * time.Millisecond,
	})
	if err != nil || !fast.Met || math.Abs(fast.Max-1.013) > 1e-9 {
		t.Errorf("%+v, %v", fast, err)
	}
}

// On a faster link no lag quantile grows, and no lag is below the epoch interval.
func TestFasterIsNotWorse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var epochs []trace.Epoch
		for range rapid.IntRange(1, 50).Draw(t, "epochs") {
			n := rapid.Int64Range(0, 1<<24).Draw(t, "wire")
			epochs = append(epochs, trace.Epoch{Wire: n, Host: 2 * n})
		}

		speed := rapid.Float64Range(1e5, 1e9).Draw(t, "speed")
		opt := Options{Interval: time.Second}
		slow, err1 := Simulate(epochs, "", Link(speed), opt)
		fast, err2 := Simulate(epochs, "", Link(2*speed), opt)
		if err1 != nil || err2 != nil {
			t.Fatal(err1, err2)
		}

		const tiny = 1e-6
		if fast.P50 > slow.P50+tiny || fast.P95 > slow.P95+tiny || fast.Max > slow.Max+tiny || fast.Left > slow.Left+tiny || fast.P50 < 1-tiny {
			t.Fatalf("slow %+v, fast %+v", slow, fast)
		}
	})
}

func TestParseLink(t *testing.T) {
	for in, want := range map[string]Link{
		"10mbit":   1e7,
		"1.5gbit":  1.5e9,
		"800kbit":  8e5,
		"64000bit": 64000,
		"2Gbit":    2e9,
		"20Mbit/s": 2e7,
	} {
		if got, err := parseLinks([]string{in}); err != nil || got[0] != want {
			t.Errorf("%s: %v, %v", in, got, err)
		}
	}

	for _, in := range []string{"", "10", "mbit", "-1mbit", "0mbit", "1e400mbit", "nanmbit", "10mb", "unlimited"} {
		if got, err := parseLinks([]string{in}); err == nil {
			t.Errorf("%q is read as %v", in, got)
		}
	}

	if _, err := Simulate(nil, "", 1, Options{Interval: time.Second}); err == nil {
		t.Error("an empty trace is accepted")
	}
}
