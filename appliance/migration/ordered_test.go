package migration

import (
	"context"
	"fmt"
	"testing"

	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/appliance/plans/planmove"
)

// followOrder runs the cutover of x for a node that allows all stages, until it has ended.
func followOrder(t *testing.T, x *migration, serve bool) {
	order := planmove.Order{Until: planmove.Ended, Serve: serve}
	node := func(_ context.Context, in planmove.Report) (planmove.Orders, error) {
		if in.Groups["g"].Stage == planmove.Ended {
			return planmove.Orders{}, nil
		}
		return planmove.Orders{Groups: map[string]planmove.Order{"g": order}}, nil
	}

	planmove.Participate(t.Context(), node, func(ctx context.Context, c *planmove.Cutover) error {
		return new(PlanMover).cutOverGroup(ctx, x, c)
	})
}

// The node has another gateway serve the volumes as soon as their cutover has ended. The source must
// be closed by then, without a poll of the cluster. It stays readable if a machine boots instead.
func TestMoveClosesServedVolumes(t *testing.T) {
	for name, setUp := range map[string]func(*migration){
		// The migration's ID is invalid, so the fence ends before its first call to the cluster.
		"at the fence": func(x *migration) {
			x.m.State = migrate.Fenced
			for _, step := range []migrate.Step{migrate.Drain, migrate.Quiesce, migrate.Hold, migrate.Commit, migrate.Verify} {
				x.m.Steps = append(x.m.Steps, migrate.Record{Step: step, Done: true})
			}
		},
		"finished without the order": func(x *migration) {
			x.m.State = migrate.Done
			x.g.Diverge(group.ErrMoved)
			x.g.SetCutoverDone(destinationOf(x.m))
		},
	} {
		for _, serve := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", serve: ", serve), func(t *testing.T) {
				g, v := newGroup(t)
				x := &migration{g: g, store: migrate.NewStore(g.Proc.Files, t.TempDir()), m: &migrate.Migration{ID: "m"}}
				setUp(x)

				followOrder(t, x, serve)
				if g.Diverged.Get() == nil {
					t.Fatalf("the cutover has not reached its fence: %+v", x.current())
				}

				readOnly := g.Record.Get().ReadOnly
				closed, recorded := v.Handle().Outdated(), readOnly != nil && readOnly.Outdated
				if closed != serve || recorded != serve {
					t.Errorf("closed to hosts: %v, and after a restart: %v", closed, recorded)
				}
			})
		}
	}
}
