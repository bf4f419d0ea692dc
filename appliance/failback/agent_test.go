package failback

import (
	"context"
	"fmt"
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

// Groups of attached volumes mostly wait for the cluster, so more of them work at a time than VMs.
func TestTasksAtATime(t *testing.T) {
	for served, want := range map[bool]int32{false: parallelVMs, true: parallelGroups} {
		synctest.Test(t, func(t *testing.T) {
			var orders []Order
			for i := range 2 * parallelGroups {
				facts := Facts{Group: fmt.Sprint("g", i), Served: served}
				orders = append(orders, Order{Failback: "first", Role: AtHome, Task: Save, Facts: facts})
			}
			exchange := func(context.Context, Report) (State, error) { return State{Version: "1", Orders: orders}, nil }

			var working atomic.Int32
			agent := NewAgent(exchange, func(ctx context.Context, _ Order, _ func(api.Progress)) (Result, error) {
				working.Add(1)
				<-ctx.Done()
				return Result{}, ctx.Err()
			})

			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { agent.Run(t.Context()) })
			synctest.Wait()

			if got := working.Load(); got != want {
				t.Errorf("served %v: %d tasks work at a time, want %d", served, got, want)
			}
		})
	}
}
