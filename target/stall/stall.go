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
}

type listenerKey struct{}

// WithLimit returns a context that is canceled when no progress has been reported for limit. A
// deadline of parent still applies. The caller must call Stop.
func WithLimit(parent context.Context, limit time.Duration) (context.Context, *Timer) {
	t := &Timer{limit: limit}
	t.ctx, t.cancel = context.WithCancelCause(parent)
	t.timer = time.AfterFunc(limit, func() { t.cancel(fmt.Errorf("%w for %v", ErrStalled, limit)) })
	t.ctx = WithListener(t.ctx, func() { t.timer.Reset(limit) })
	return t.ctx, t
}

// WithListener returns a context whose progress is also reported to f, which must be safe for
// concurrent use.
func WithListener(parent context.Context, f func()) context.Context {
	return context.WithValue(parent, listenerKey{}, func() {
		f()
		Progress(parent)
	})
}

// Progress restarts all limits that ctx has.
func Progress(ctx context.Context) {
	if report, ok := ctx.Value(listenerKey{}).(func()); ok && ctx.Err() == nil {
		report()
	}
}

// Position is the latest value of a number that changes while work advances.
type Position uint64

// Update calls Progress if the number has changed.
func (p *Position) Update(ctx context.Context, now uint64) {
	if *p != Position(now) {
		*p = Position(now)
		Progress(ctx)
	}
}

// pollsPerLimit is how often Watch reads a position within the limit.
const pollsPerLimit = 8

// Watch counts each change of a position as progress, until the context ends. It calls position
// from another goroutine.
func (t *Timer) Watch(position func() uint64) {
	last := Position(position())
	go func() {
		for tick := time.Tick(t.limit / pollsPerLimit); ; {
			select {
			case <-t.ctx.Done():
				return
			case <-tick:
				last.Update(t.ctx, position())
			}
		}
	}()
}

// Explain returns err, unless the work has failed after a stall. The result then matches ErrStalled
// and context.DeadlineExceeded.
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
