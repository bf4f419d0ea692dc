package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/appliance/migration/migrate"
)

// recordedSteps is a cutover that only logs its steps, and fails at one of them.
type recordedSteps struct {
	migrate.System
	do func(step string) error
}

func (r recordedSteps) Drain(context.Context, []migrate.Disk) error { return r.do("drain") }
func (r recordedSteps) Quiesce(context.Context) error               { return r.do("quiesce") }
func (r recordedSteps) Verify(context.Context, []migrate.Disk, string) error {
	return r.do("verify")
}

func TestLockstep(t *testing.T) {
	for _, failAt := range []string{"", "drain 1", "quiesce 2", "verify 1", "verify 3"} {
		caller, interrupt := context.WithCancel(t.Context())
		all, ctx, release := newLockstep(caller, []int{1, 2, 3})
		var mu sync.Mutex
		var log []string
		var work sync.WaitGroup
		for _, m := range all.members {
			do := func(step string) error {
				mu.Lock()
				defer mu.Unlock()
				if log = append(log, fmt.Sprint(step, " ", m.step)); log[len(log)-1] == failAt {
					return errors.New("failed")
				}
				return nil
			}

			m.System = recordedSteps{do: do}

			work.Go(func() {
				if m.Drain(ctx, nil) != nil || m.Quiesce(ctx) != nil || m.Verify(ctx, nil, "") != nil {
					all.abort(errOtherGroup)
					return
				}
				interrupt()
				all.abort(context.Canceled) // too late: the others are fenced all the same
				_ = do("fence")
			})
		}

		work.Wait()
		only := func(step string) []string {
			return slices.DeleteFunc(slices.Clone(log), func(s string) bool { return !strings.HasPrefix(s, step) })
		}

		switch {
		case failAt == "" && (ctx.Err() != nil || !slices.Equal(only("quiesce"), []string{"quiesce 3", "quiesce 2", "quiesce 1"}) ||
			len(only("fence")) != 3 || !strings.HasPrefix(log[3], "quiesce") || !strings.HasPrefix(log[9], "fence")):
			t.Errorf("steps %q, context %v", log, ctx.Err())
		case failAt != "" && (len(only("fence")) > 0 || ctx.Err() == nil), failAt == "drain 1" && len(only("quiesce")) > 0:
			t.Errorf("after a failure of %s: steps %q, context %v", failAt, log, ctx.Err())
		}

		interrupt()
		release()
	}
}
