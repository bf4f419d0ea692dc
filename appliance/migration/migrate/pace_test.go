package migrate

import (
	"testing"
	"time"
)

// TestPace checks the estimate against known rates. It is unknown before the first step and wide
// after it, brackets the true value, continues when more work arrives, grows while there is no
// progress, and becomes unknown after a long stall.
func TestPace(t *testing.T) {
	now := time.Unix(1e9, 0)
	var p RateMeter
	at := func(after time.Duration, left int64) Span {
		now = now.Add(after)
		p.Note(now, left)
		return p.Remaining(now)
	}

	const s = time.Second
	for i, left := range []int64{1000, 990} { // 10 ms is too short for a step
		if got := at(10*time.Millisecond, left); got.Known {
			t.Errorf("after %d looks it says %+v", i+1, got)
		}
	}

	if got := at(1990*time.Millisecond, 900); !got.Known || !near(got.Low, 9*s) || !near(got.High, 36*s) {
		t.Errorf("900 are left after a step at 50 a second: %+v", got)
	}

	at(10*time.Millisecond, 890) // no step
	if got := at(2*s, 600); got.Low > 7*s || !near(got.High, 12*s) {
		t.Errorf("600 are left at 50 to 145 a second: %+v", got)
	}

	before := at(2*s, 500)
	if got := at(0, 1000); !near(got.Low, 2*before.Low) || !near(got.High, 2*before.High) {
		t.Errorf("when twice as much is left it says %+v, before %+v", got, before)
	}
	if got := at(s, 1000); !near(got.Low, 2*before.Low-s) || !near(got.High, 2*before.High-s) {
		t.Errorf("a second later it says %+v", got)
	}
	if got := at(19*s, 1000); !got.Known || !near(got.High, 200*s-2010*time.Millisecond) {
		t.Errorf("after 20 s without a step, the latest of 100, it says %+v", got)
	}
	if got := at(20*s, 1000); got.Known {
		t.Errorf("after 40 s without a step it says %+v", got)
	}
	if got := at(s, 0); got != (Span{Known: true}) {
		t.Errorf("when nothing is left it says %+v", got)
	}
}

// near reports whether two durations are equal except for rounding.
func near(a, b time.Duration) bool { return (a - b).Abs() < time.Microsecond }

func TestSpan(t *testing.T) {
	a, b := Span{true, 1, 5}, Span{true, 2, 3}
	if a.Add(b) != (Span{true, 3, 8}) || a.Concurrent(b) != (Span{true, 2, 5}) || a.Times(3) != (Span{true, 3, 15}) || a.AtMost(4) != (Span{true, 1, 4}) {
		t.Error("known spans are not added up")
	}
	if a.Add(Span{}).Known || a.Concurrent(Span{}).Known {
		t.Error("with a part that is not known the whole is")
	}

	var seen RecentDurations
	if _, known := seen.For(1); known || seen.Span().Known {
		t.Error("what was never seen is known")
	}

	for i := range stepsKept + 1 {
		seen.Note(time.Duration(10-i), 2)
	}

	if took, known := seen.For(32); !known || took != 88 { // 16 bytes took 2+3+…+9
		t.Errorf("32 bytes take %d", took)
	}
	if seen.Span() != (Span{true, 2, 9}) {
		t.Errorf("seen %+v", seen.Span())
	}
}
