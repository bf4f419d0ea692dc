package noreturn

import (
	"context"
	"sync"
)

// binding connects one operation to its caller.
type binding struct {
	caller context.Context
	cancel context.CancelCauseFunc

	mu     sync.Mutex
	passed bool
}

type bindingKey struct{}

// Bind returns the context for an operation, which has the values of caller. It ends with daemon,
// and until Pass also with caller. release must be called when the operation has returned.
func Bind(caller, daemon context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(caller))
	b := &binding{caller: caller, cancel: cancel}
	stopCaller := context.AfterFunc(caller, b.callerEnded)
	stopDaemon := context.AfterFunc(daemon, func() { cancel(context.Cause(daemon)) })
	return context.WithValue(ctx, bindingKey{}, b), func() {
		stopCaller()
		stopDaemon()
		cancel(nil)
	}
}

func bindingOf(ctx context.Context) *binding {
	b, _ := ctx.Value(bindingKey{}).(*binding)
	return b
}

func (b *binding) callerEnded() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.passed {
		b.cancel(context.Cause(b.caller))
	}
}

// Pass marks the point of no return, and may be repeated. If the caller has gone before the first
// call, Pass returns an error and ctx has ended, so the operation must roll back.
func Pass(ctx context.Context) error {
	b := bindingOf(ctx)
	if b == nil {
		return nil
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	if err := b.caller.Err(); err != nil && !b.passed {
		b.cancel(context.Cause(b.caller))
		return err
	}

	b.passed = true
	return nil
}

// Passed reports whether the operation is past its point of no return.
func Passed(ctx context.Context) bool {
	b := bindingOf(ctx)
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.passed
}

// Unattended reports whether the operation is past its point of no return, and its caller has gone.
func Unattended(ctx context.Context) bool {
	return Passed(ctx) && bindingOf(ctx).caller.Err() != nil
}

// WhileAttended returns a context that also ends when the caller goes, even after Pass. It is for a
// wait that only completes the response.
func WhileAttended(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	b := bindingOf(ctx)
	if b == nil {
		return ctx, cancel
	}
	stop := context.AfterFunc(b.caller, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}
