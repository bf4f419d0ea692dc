package failback

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weirstor/weir/admin/api"
)

// A task that has found no permit just before the authorization must not make the failback ask for
// the authorization again, wherever that task or its report is at that moment.
func TestAuthorizationIsNotOvertaken(t *testing.T) {
	for _, delayed := range []string{"the task", "nothing", "the report"} {
		synctest.Test(t, func(t *testing.T) {
			resume := make(chan struct{})
			delay := func(step string) {
				if step == delayed {
					<-resume
				}
			}

			var permitted, recordedAsWaiting atomic.Bool
			orders := []Order{{Failback: "first", Role: AtStandby, Task: Compare, Facts: Facts{Group: "db"}}}
			exchange := func(_ context.Context, in Report) (State, error) {
				for _, u := range in.Updates {
					if u.Unauthorized {
						delay("the report")
					}
					recordedAsWaiting.Store(u.Unauthorized)
				}
				return State{Version: "1", Orders: orders}, nil
			}

			var comparing atomic.Bool
			agent := NewAgent(exchange, func(ctx context.Context, _ Order, _ func(api.Progress)) (Result, error) {
				if !permitted.Load() {
					delay("the task")
					return Result{}, ErrUnauthorized
				}
				comparing.Store(true)
				<-ctx.Done()
				return Result{}, ctx.Err()
			})

			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { agent.Run(t.Context()) })
			synctest.Wait()

			permitted.Store(true)
			running.Go(func() {
				report := Report{Updates: []Update{{Failback: "first", Group: "db", Task: Compare}}}
				if err := agent.ReportPermits(t.Context(), report); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
			close(resume)
			synctest.Wait()

			if recordedAsWaiting.Load() || !comparing.Load() {
				t.Errorf("%s was delayed: waits for the authorization: %v; compares: %v",
					delayed, recordedAsWaiting.Load(), comparing.Load())
			}
		})
	}
}
