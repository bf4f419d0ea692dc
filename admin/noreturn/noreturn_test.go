package noreturn

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestCallerEndsAnOperationBeforeThePoint(t *testing.T) {
	caller, leave := context.WithCancel(t.Context())
	ctx, release := Bind(caller, t.Context())
	defer release()
	leave()
	if err := Pass(ctx); err == nil || ctx.Err() == nil || Passed(ctx) {
		t.Errorf("Pass returned %v, and the context has the error %v", err, ctx.Err())
	}
}

func TestOnlyTheDaemonEndsAnOperationAfterThePoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, leave := context.WithCancel(t.Context())
		daemon, stop := context.WithCancel(t.Context())
		defer stop()

		ctx, release := Bind(caller, daemon)
		defer release()

		waiting, stopWaiting := WhileAttended(ctx)
		defer stopWaiting()

		if err := Pass(ctx); err != nil || Unattended(ctx) {
			t.Errorf("with its caller: %v, unattended %t", err, Unattended(ctx))
		}

		leave()
		synctest.Wait()
		if err := Pass(ctx); err != nil || ctx.Err() != nil || !Unattended(ctx) {
			t.Errorf("without its caller: %v, %v, unattended %t", err, ctx.Err(), Unattended(ctx))
		}
		if waiting.Err() == nil {
			t.Error("the wait for the response continues without a caller")
		}

		stop()
		synctest.Wait()
		if ctx.Err() == nil {
			t.Error("the operation outlives the daemon")
		}
	})
}
