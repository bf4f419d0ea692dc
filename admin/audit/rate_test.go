package audit

import (
	"fmt"
	"testing"
	"time"
)

func TestRate(t *testing.T) {
	now := time.Unix(1e9, 0)
	r := &Rate{Burst: 3, Each: 2, Now: func() time.Time { return now }}
	for i := range 3 {
		if wait := r.Take("a", 1); wait != 0 {
			t.Errorf("take %d has to wait %v", i, wait)
		}
	}

	if wait := r.Take("a", 1); wait != 500*time.Millisecond {
		t.Errorf("the fourth waits %v", wait)
	}
	if wait := r.Take("b", 3); wait != 0 {
		t.Errorf("another caller waits %v", wait)
	}

	now = now.Add(500 * time.Millisecond)
	if wait := r.Take("a", 1); wait != 0 {
		t.Errorf("half a second later it waits %v", wait)
	}

	now = now.Add(time.Hour)
	if wait := r.Take("a", 4); wait != 500*time.Millisecond {
		t.Errorf("more than the burst at once: %v", wait)
	}

	for i := range 2 * allowancesMax {
		r.Take(fmt.Sprint(i), 1)
	}

	if len(r.mu.by) > allowancesMax {
		t.Errorf("%d callers are remembered", len(r.mu.by))
	}
}
