package stall

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrStalled is in the context.Cause of a context whose limit has passed.
var ErrStalled = errors.New("there was no progress")

// Timer cancels a context when its work has stalled. It is safe for concurrent use.
type Timer struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	limit  time.Duration
	timer  *time.Timer
	outer  *Timer // of the work that this work is a part of, or nil
}

type timerKey struct{}

// WithLimit returns a context that is canceled when no progress has been reported for limit. A deadline of parent still applies.
// The caller must call Stop.
func WithLimit(parent context.Context, limit time.Duration) (context.Context, *Timer) {
	t := &Timer{limit: limit}
	t.outer, _ = parent.Value(timerKey{}).(*Timer)
	t.ctx, t.cancel = context.WithCancelCause(parent)
	t.timer = time.AfterFunc(limit, func() { t.cancel(fmt.Errorf("%w for %v", ErrStalled, limit)) })
	return context.WithValue(t.ctx, timerKey{}, t), t
}

// Progress restarts all limits that ctx has.
func Progress(ctx context.Context) {
	if t, ok := ctx.Value(timerKey{}).(*Timer); ok {
		t.Progress()
	}
}

// Progress restarts the limit, and those of the parent context.
func (t *Timer) Progress() {
	for ; t != nil && t.ctx.Err() == nil; t = t.outer {
		t.timer.Reset(t.limit)
	}
}

// pollsPerLimit is how often Watch reads a position within the limit.
const pollsPerLimit = 8

// Watch counts each change of a position as progress, until the context ends. It calls position from another goroutine.
func (t *Timer) Watch(position func() uint64) {
	last := position()
	go func() {
		for tick := time.Tick(t.limit / pollsPerLimit); ; {
			select {
			case <-t.ctx.Done():
				return
			case <-tick:
			}
			if now := position(); now != last {
				last = now
				t.Progress()
			}
		}
	}()
}

// Explain returns err, unless the work has failed after a stall. The result then matches ErrStalled and context.DeadlineExceeded.
func (t *Timer) Explain(err error) error {
	if cause := context.Cause(t.ctx); err != nil && errors.Is(cause, ErrStalled) {
		return fmt.Errorf("%w: %w", cause, context.DeadlineExceeded)
	}
	return err
}

// Stop cancels the context, and releases the timer.
func (t *Timer) Stop() {
	t.cancel(nil)
	t.timer.Stop()
}
