package stall

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAStallEndsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outer, whole := WithLimit(t.Context(), time.Hour)
		defer whole.Stop()

		ctx, part := WithLimit(outer, time.Minute)
		defer part.Stop()

		var position atomic.Uint64
		part.Watch(position.Load)

		for _, advance := range []func(){func() { Progress(ctx) }, func() { position.Add(1) }} {
			for range 200 {
				time.Sleep(45 * time.Second)
				advance()
			}
			if err := context.Cause(ctx); err != nil {
				t.Fatalf("work that makes progress has ended: %v", err)
			}
		}

		time.Sleep(2 * time.Minute)
		if err := part.Explain(ctx.Err()); !errors.Is(err, ErrStalled) || !errors.Is(err, context.DeadlineExceeded) || outer.Err() != nil {
			t.Errorf("after a stall, the part has the error %v, and the whole %v", err, outer.Err())
		}
	})
}

func TestProgressDoesNotExtendADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		ctx, timer := WithLimit(parent, time.Minute)
		defer timer.Stop()
		timer.Watch(func() uint64 { return uint64(time.Now().Unix()) })
		<-ctx.Done()
		if err := timer.Explain(ctx.Err()); err != context.DeadlineExceeded {
			t.Errorf("the error is %v", err)
		}
	})
}
