package watch

import (
	"testing"
	"time"
)

func TestRecentIsReusedByTheLengthOfTheList(t *testing.T) {
	for _, c := range []struct {
		items    int
		after    time.Duration
		complete bool
		asked    int
	}{
		{400, 900 * time.Millisecond, true, 1},
		{400, 900 * time.Millisecond, false, 2},
		{4000, time.Second, true, 2},
		{4, 10 * time.Millisecond, true, 2},
	} {
		var r Recent[int]
		asked, start := 0, time.Now()
		ask := func() (int, bool) {
			asked++
			return asked, c.complete
		}
		r.Get(start, c.items, ask)
		if got := r.Get(start.Add(c.after), c.items, ask); got != c.asked {
			t.Errorf("%+v: got result %d", c, got)
		}
	}
}
