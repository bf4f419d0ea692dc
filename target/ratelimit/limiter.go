package ratelimit

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/weirstor/weir/target/backoff"
)

// Limiter limits a rate of bytes. It starts without credit, and saves at most one second of it. The
// zero value has no limit. It is safe for concurrent use.
type Limiter struct{ bucket *rate.Limiter }

// New returns a Limiter for bytesPerSecond. A rate of 0 means no limit.
func New(bytesPerSecond int64) Limiter {
	if bytesPerSecond <= 0 {
		return Limiter{}
	}
	bucket := rate.NewLimiter(rate.Limit(bytesPerSecond), int(bytesPerSecond))
	bucket.ReserveN(time.Now(), bucket.Burst())
	return Limiter{bucket}
}

// Reserve counts n bytes, and returns how long the caller must wait to stay within the limit.
func (l Limiter) Reserve(n int64) (delay time.Duration) {
	if l.bucket == nil {
		return 0
	}
	now, burst := time.Now(), int64(l.bucket.Burst())
	for ; n > 0; n -= burst { // The bucket refuses a request that exceeds its burst.
		delay = l.bucket.ReserveN(now, int(min(n, burst))).DelayFrom(now)
	}
	return delay
}

// Wait counts n bytes, and blocks for as long as the limit requires. It fails if ctx is done, even
// if no wait is needed.
func (l Limiter) Wait(ctx context.Context, n int64) error {
	if delay := l.Reserve(n); delay > 0 {
		return backoff.Sleep(ctx, delay)
	}
	return ctx.Err()
}

// ScrubRate returns the bytes per second for a scheduled scrub of size bytes. It aims at half of
// the positive period every, which leaves time for restarts and busy disks.
func ScrubRate(size int64, every time.Duration) int64 {
	const rateMin = 32 << 20
	return max(rateMin, size/max(1, int64(every/2/time.Second)))
}
