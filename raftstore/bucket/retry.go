package bucket

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weirstor/weir/target/backoff"
)

// bufferedMin is the size from which an upload may seem to stand while it goes on: buffers on the way take megabytes at once, and a
// slow line empties them unseen. Each further try of it waits twice as long.
const bufferedMin = 64 << 10

// final reports whether an error will be the same at the next try.
func final(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrExists) || errors.Is(err, ErrRefused) || errors.Is(err, ErrDamaged)
}

// try makes a call until it succeeds, fails for good, or the tries are used up: ErrAway then. written is what a call that
// succeeds has written, bytes.
func try[T any](ctx context.Context, b *Bucket, what string, written int, call func(context.Context) (T, error)) (T, error) {
	again := backoff.Policy{First: b.opt.RetryMin, Max: time.Minute}
	wait, limit := time.Duration(0), b.opt.CallTimeout
	for n := 1; ; n++ {
		began := time.Now()
		got, err := whileMoving(ctx, limit, call)
		b.stats.call(what, time.Since(began), err)
		switch {
		case err == nil:
			b.stats.written.Add(int64(written))
			return got, nil
		case final(err):
			return got, err
		case ctx.Err() != nil:
			return got, errors.Join(ctx.Err(), err)
		case n == b.opt.Tries:
			return got, fmt.Errorf("%w: %d tries: %w", ErrAway, n, err)
		}
		wait = again.Next(wait)
		if ended := backoff.Sleep(ctx, wait/2+rand.N(wait/2+1)); ended != nil {
			return got, fmt.Errorf("%w: %w: %w", ErrAway, ended, err)
		}
		if written > bufferedMin && errors.Is(err, errStalled) {
			limit *= 2
		}
	}
}

// list makes one try: f would hear of objects twice.
func (b *Bucket) list(ctx context.Context, prefix string, f func(Info) error) error {
	_, err := whileMoving(ctx, 2*b.opt.CallTimeout, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, b.opt.Client.List(ctx, prefix, f)
	})
	return err
}
