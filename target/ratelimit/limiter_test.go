package ratelimit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1000)
		for _, c := range []struct {
			name string
			idle time.Duration
			n    int64
			want time.Duration
		}{
			{"no credit at the start", 0, 500, time.Second / 2},
			{"more than the burst", 0, 3500, 4 * time.Second},
			{"the time of the work counts", 4500 * time.Millisecond, 500, 0},
			{"a long pause saves one second", time.Hour, 3000, 2 * time.Second},
		} {
			time.Sleep(c.idle)
			if got := l.Reserve(c.n); got != c.want {
				t.Errorf("%s: delay %v, want %v", c.name, got, c.want)
			}
		}

		if got := New(0).Reserve(1 << 40); got != 0 {
			t.Errorf("delay %v without a limit", got)
		}
	})
}

func TestWaitEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, rate := range []int64{0, 1} {
		if err := New(rate).Wait(ctx, 1000); !errors.Is(err, context.Canceled) {
			t.Errorf("rate %d: %v", rate, err)
		}
	}
}
