package scrub

import (
	"testing"
	"time"
)

// Each scrub result of a node is handled once. A failed repair is retried with exponential backoff.
func TestMendIsTriedAgain(t *testing.T) {
	w := &scrubWatch{handled: map[string]handledScrub{}}
	now := time.Unix(1000, 0)
	if !w.take("n", 5, now) || w.take("n", 5, now.Add(24*time.Hour)) {
		t.Fatal("a scrub that was dealt with is not done with")
	}
	if !w.take("n", 6, now) || !w.postpone("n", now) {
		t.Fatal("the next scrub is not taken, or its first failure not told")
	}

	for _, wait := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		wait *= time.Minute
		if w.take("n", 6, now.Add(wait-1)) {
			t.Fatalf("tried again before %v", wait)
		}
		now = now.Add(wait)
		if !w.take("n", 6, now) || w.take("n", 6, now) {
			t.Fatalf("not tried again once after %v", wait)
		}
		if w.postpone("n", now) {
			t.Fatal("a failure counts as the first again")
		}
	}

	if !w.take("n", 7, now) || !w.postpone("n", now) {
		t.Fatal("a new scrub does not reset the failure count")
	}
}
