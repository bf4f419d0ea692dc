package scrub

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestScrubKeepsItsPace(t *testing.T) {
	p := rateLimiter{rate: 1}
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := p.wait(ctx, 1<<40); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a terabyte at a byte a second: %v", err)
	}
	fast := rateLimiter{}
	if err := fast.wait(t.Context(), 1<<40); err != nil {
		t.Errorf("without a limit: %v", err)
	}
}
