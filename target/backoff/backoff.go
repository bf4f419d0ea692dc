package backoff

import (
	"context"
	"time"
)

// Policy doubles a delay from First up to Max.
type Policy struct{ First, Max time.Duration }

// Next returns the delay that follows last. Pass 0 for the first failure.
func (p Policy) Next(last time.Duration) time.Duration { return min(max(2*last, p.First), p.Max) }

// Sleep waits for d, or returns the error of ctx when that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
