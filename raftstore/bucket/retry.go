package bucket

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/stall"
)

// bufferedMin is the size above which an upload can appear stalled although it is progressing:
// network buffers accept megabytes at once, and a slow link then drains them invisibly. After each
// stall of such an upload, the timeout doubles.
const bufferedMin = 64 << 10

// permanent reports whether err is permanent, so that a retry is pointless.
func permanent(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrExists) || errors.Is(err, ErrRefused) || errors.Is(err, ErrDamaged)
}

// try runs call until it succeeds or fails permanently. It returns ErrUnavailable if all attempts
// fail. written is the number of bytes that a successful call uploads.
func try[T any](ctx context.Context, b *Bucket, what string, written int, call func(context.Context) (T, error)) (T, error) {
	again := backoff.Policy{First: b.opt.RetryMin, Max: time.Minute}
	wait, limit := time.Duration(0), b.opt.CallTimeout
	for n := 1; ; n++ {
		began := time.Now()
		got, err := withStallTimeout(ctx, limit, call)
		b.stats.call(what, time.Since(began), err)

		switch {
		case err == nil:
			b.stats.written.Add(int64(written))
			return got, nil
		case permanent(err):
			return got, err
		case ctx.Err() != nil:
			return got, errors.Join(ctx.Err(), err)
		case n == b.opt.Tries:
			return got, fmt.Errorf("%w: %d tries: %w", ErrUnavailable, n, err)
		}

		wait = again.Next(wait)
		if ended := backoff.Sleep(ctx, wait/2+rand.N(wait/2+1)); ended != nil {
			return got, fmt.Errorf("%w: %w: %w", ErrUnavailable, ended, err)
		}
		if written > bufferedMin && errors.Is(err, stall.ErrStalled) {
			limit *= 2
		}
	}
}

// list makes only one attempt, because a retry would pass objects to f twice.
func (b *Bucket) list(ctx context.Context, prefix string, f func(Info) error) error {
	_, err := withStallTimeout(ctx, 2*b.opt.CallTimeout, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, b.opt.Client.List(ctx, prefix, f)
	})
	return err
}
