package backoff

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestDelaysDoubleUpToTheirBound(t *testing.T) {
	var delay time.Duration
	for _, want := range []time.Duration{3, 6, 12, 20, 20} {
		if delay = (Policy{First: 3, Max: 20}).Next(delay); delay != want {
			t.Fatalf("delay %d, want %d", delay, want)
		}
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := Sleep(ctx, time.Minute); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}
