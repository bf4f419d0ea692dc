package fair

import (
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// After a large sync, a log pauses in proportion to the delay it caused others, scaled by weight.
func TestPauses(t *testing.T) {
	const took, small = 10 * time.Millisecond, 4096
	for _, c := range []struct {
		name           string
		own, theirs    int64 // bytes
		others, weight int
		together, want time.Duration
	}{
		{"alone", LargeBytes, 0, 0, 1, 0, 0},
		{"beside a small one", LargeBytes, small, 1, 1, took, pauseRatio * took},
		{"that came late", LargeBytes, small, 1, 1, took / 10, pauseRatio * took / 10},
		{"that is heavier", LargeBytes, small, 1, 2, took, 2 * pauseRatio * took},
		{"far heavier", LargeBytes, small, 1, 1000, took, pauseMax},
		{"beside many", LargeBytes, small, 9, 1, took, pauseRatio * took},
		{"beside its like", LargeBytes, LargeBytes, 1, 1, took, 0},
		{"beside a heavier large one", LargeBytes, LargeBytes, 1, 3, took, took},
		{"small itself", small, small, 1, 5, took, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := NewDisk()
			run := func(u *User, n int64, took time.Duration) {
				_ = u.Sync(n, new(SyncSizer), func() error { time.Sleep(took); return nil })
			}

			var all sync.WaitGroup
			for range c.others {
				all.Go(func() {
					o := d.Join()
					o.SetWeight(c.weight)
					time.Sleep(took - c.together)
					if run(o, c.theirs, c.together); o.Pause() != 0 {
						t.Errorf("%s: the other pauses for %v", c.name, o.Pause())
					}
				})
			}

			u := d.Join()
			if run(u, c.own, took); u.Pause() != c.want {
				t.Errorf("%s: pause of %v, want %v", c.name, u.Pause(), c.want)
			}

			all.Wait()
		})
	}
}

func TestStrideFollowsTheDisk(t *testing.T) {
	var s SyncSizer
	for _, rate := range []float64{1e9, 1e6, 1e11, 4e8} {
		for range 40 {
			s.learn(s.Bytes(), time.Duration(float64(s.Bytes())/rate*1e9))
			s.learn(4096, time.Second) // too small to affect the rate
		}
		if want := min(max(rate*syncTimeTarget.Seconds(), syncBytesMin), syncBytesMax); math.Abs(float64(s.Bytes())/want-1) > 0.01 {
			t.Errorf("%g bytes a second: %d, want %.0f", rate, s.Bytes(), want)
		}
	}
}
