package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/appliance/plans/planmove"
	"github.com/weirstor/weir/replicate/rpc"
)

// Announce reports that a move, which was started at a node, waits for this gateway. It does not
// block, and is repeated with each poll.
func (s *PlanMover) Announce(plan string) {
	select {
	case s.announced <- plan:
	default:
	}
}

// Serve runs the cutovers of announced moves. It returns when ctx has ended and they have stopped.
func (s *PlanMover) Serve(ctx context.Context) {
	var moves sync.WaitGroup
	defer moves.Wait()

	for {
		select {
		case <-ctx.Done():
			return
		case plan := <-s.announced:
			if _, running := s.running.LoadOrStore(plan, true); running {
				continue
			}
			moves.Go(func() {
				defer s.running.Delete(plan)
				planmove.Participate(ctx, func(ctx context.Context, in planmove.Report) (planmove.Orders, error) {
					return s.exchange(ctx, plan, in)
				}, s.cutOverOnOrder)
			})
		}
	}
}

func (s *PlanMover) exchange(ctx context.Context, plan string, in planmove.Report) (orders planmove.Orders, _ error) {
	report, err := json.Marshal(in)
	if err != nil {
		return orders, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.ElectionGrace)
	defer cancel()

	set := s.migrations.groups
	reply, err := rpc.NewPlansClient(set.Cluster.Conn).MovePlan(ctx, &rpc.MovePlanRequest{
		Gateway: set.Proc.CertName,
		Plan:    plan,
		Action:  rpc.MoveExchange,
		Report:  report,
	})
	if err == nil {
		err = json.Unmarshal(reply.GetOrders(), &orders)
	}
	return orders, err
}

// cutOverOnOrder cuts one group over, or finishes its cutover.
func (s *PlanMover) cutOverOnOrder(ctx context.Context, c *planmove.Cutover) error {
	x, err := s.migrations.find(c.Group)
	if err != nil {
		return err
	}

	if !x.pastFence() {
		if c.Interrupted {
			return fmt.Errorf("%w: its gateway has restarted or lost its connection, and has rolled the cutover back", api.ErrUnavailable)
		}
		if err := s.checkSourceStops(x.g); err != nil {
			return err
		}
	}

	disks, started, err := s.migrateToDisks(ctx, x)
	if err == nil && x.pastFence() {
		err = c.Reach(planmove.Verified, disks)
	}
	if err == nil && x.state() != migrate.Done {
		err = x.cutOver(ctx, func(sys *cutover) migrate.System { return ordered{withoutStart{sys}, c, disks} }, func(api.Progress) {})
	}
	if errors.Is(err, migrate.ErrResume) {
		err = fmt.Errorf("%w: %w", planmove.ErrLeftStopped, err)
	}
	if err != nil && x.pastFence() { // the advice for a single group would run its start hook
		return api.Advise(err, "remove the cause, and repeat the move of the plan")
	}
	if err != nil && started {
		abortErr := x.abort(context.WithoutCancel(ctx))
		err = errors.Join(err, abortErr)
	}
	return err
}

// ordered makes the steps of a cutover wait for the node.
type ordered struct {
	migrate.System
	link  *planmove.Cutover
	disks []string
}

func (o ordered) reachAfter(step error, stage planmove.Stage) error {
	if step != nil {
		return step
	}
	return o.link.Reach(stage, o.disks)
}

func (o ordered) Drain(ctx context.Context, disks []migrate.Disk) error {
	return o.reachAfter(o.System.Drain(ctx, disks), planmove.Drained)
}

func (o ordered) Quiesce(ctx context.Context) error {
	return o.reachAfter(o.System.Quiesce(ctx), planmove.Stopped)
}

func (o ordered) Verify(ctx context.Context, disks []migrate.Disk, point string) error {
	return o.reachAfter(o.System.Verify(ctx, disks, point), planmove.Verified)
}
