package intercept

import (
	"testing"
	"time"
)

// A host ten times as fast as the destager is throttled to the destager's rate and never fills the
// log, for any layer size. A lightly written volume beside it is not delayed.
func TestBrake(t *testing.T) {
	const limit, rate = 4096 * mib, 200 * mib
	for _, layer := range []int64{64 * mib, 1024 * mib, 2048 * mib} {
		used, now := int64(limit/2), time.Unix(0, 0)
		b := &destageThrottle{used: func() (int64, int64) { return used, limit }}
		var flood, modest schedule
		var longest time.Duration
		takes := time.Duration(layer) * time.Second / rate
		for range 20 * limit / layer {
			began := now
			for b.begin(layer, now); now.Sub(began) < takes; {
				b.advance(float64(now.Sub(began)) / float64(takes))
				if used += mib; used > limit {
					t.Fatalf("layers of %d: the log is full", layer)
				}
				wait := b.wait(mib, &flood, 2, now)
				if b.wait(4096, &modest, 2, now) > 0 {
					t.Fatalf("layers of %d: the modest volume waits", layer)
				}
				now, longest = now.Add(wait+time.Second*mib/(10*rate)), max(longest, wait)
			}

			b.end(now)
			if used -= layer; used < limit/4 {
				t.Fatalf("layers of %d: slowed down below the rate of destaging", layer)
			}
		}

		if even := time.Second * mib / rate; longest > 3*even {
			t.Errorf("layers of %d: a wait of %v, where %v would be even", layer, longest, even)
		}
	}
}

// Time that the destager spends yielding to hosts does not count towards the disk's measured speed.
func TestBrakeAfterRest(t *testing.T) {
	waitAfter := func(rest time.Duration) time.Duration {
		b, began := &destageThrottle{used: func() (int64, int64) { return 3 << 30, 4 << 30 }}, time.Unix(0, 0)
		b.begin(200*mib, began)
		b.excludePause(rest)
		b.advance(0.5)
		var own schedule
		now := began.Add(time.Second + rest)
		b.wait(4*mib, &own, 1, now)
		return b.wait(4*mib, &own, 1, now)
	}

	if got, want := waitAfter(8*time.Second), waitAfter(0); got != want || want == 0 {
		t.Errorf("a write waits %v after a rest, and %v without", got, want)
	}
}
