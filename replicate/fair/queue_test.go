package fair

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestTimeGoesByWeight lets a previously busy group and a previously idle one take turns of
// different lengths, on a simulated clock.
func TestTimeGoesByWeight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		q := NewQueue(2, 1, 0)
		var all sync.WaitGroup
		work := func(weight int, ms int64) *atomic.Int64 {
			s, had := q.Share(), new(atomic.Int64)
			s.SetWeight(weight)

			// Both turns can end at the same instant, and a group without waiters would then count
			// as idle. So two wait while two work.
			for range 4 {
				all.Go(func() {
					for ctx.Err() == nil {
						if end, err := s.Take(ctx, 0, false); err == nil {
							time.Sleep(time.Duration(ms) * time.Millisecond)
							s.Charge(ms)
							had.Add(ms)
							end()
						}
					}
				})
			}

			return had
		}

		first := work(1, 70)
		time.Sleep(10 * time.Second)
		alone, second := first.Swap(0), work(3, 20)
		time.Sleep(10 * time.Second)

		for _, c := range [][2]int64{{alone, 20000}, {first.Load(), 5000}, {second.Load(), 15000}} {
			if c[0] < c[1]-500 || c[0] > c[1]+500 {
				t.Errorf("%d ms, want %d", c[0], c[1])
			}
		}

		cancel()
		if all.Wait(); len(q.held) != 0 || q.HasWaiters() {
			t.Errorf("%d turns are left", len(q.held))
		}
	})
}

func TestSpareTurnsAreForBriefWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewQueue(1, 1, 0).Share()
		for i, c := range []struct{ brief, gets bool }{{false, true}, {false, false}, {true, true}, {true, false}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := s.Take(ctx, 1, c.brief); (err == nil) != c.gets {
				t.Errorf("turn %d: %v", i, err)
			}
			cancel()
		}
	})
}

// Eight groups with bulk data and an important one compete for two workers.
func TestImportantWorkGetsMostTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()

		q := NewQueue(2, 1, 0)
		var all sync.WaitGroup
		var turns [9]atomic.Int64
		for i := range turns {
			s := q.Share()
			s.SetImportant(i == 0)

			for range 4 {
				all.Go(func() {
					for ctx.Err() == nil {
						if end, err := s.Take(ctx, 0, false); err == nil {
							time.Sleep(10 * time.Millisecond)
							s.Charge(10)
							turns[i].Add(1)
							end()
						}
					}
				})
			}
		}

		all.Wait()
		for i := range turns {
			if n := turns[i].Load(); n < 80 || i == 0 && n < 3000 {
				t.Errorf("group %d had %d of 4000 turns", i, n)
			}
		}
	})
}
