package migration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/appliance/plans/planmove"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// PlanMover runs the cutovers that a node orders from this gateway in a planned move.
type PlanMover struct {
	migrations *Migrator
	running    sync.Map    // the keys are the plans whose cutovers are running
	announced  chan string // the plans for Serve
}

// NewPlanMover returns a PlanMover that runs no cutover until Serve.
func NewPlanMover(migrations *Migrator) *PlanMover {
	return &PlanMover{migrations: migrations, announced: make(chan string, 64)}
}

// CutoverPlan implements admin.PlanCutovers at a gateway, which starts no move.
func (s *PlanMover) CutoverPlan(_ context.Context, in api.PlanCutoverRequest, _ func(api.Progress)) (api.Run, error) {
	return api.Run{}, api.WithAdvice(fmt.Errorf("%w: a planned move is started at its destination", api.ErrUnsupported),
		api.Step("to move this host's machines, run on the plan's node",
			shell.Join("weir", "migrate", "cutover", "--plan", in.Plan, "--host", s.migrations.groups.Proc.CertName)))
}

// Announce reports that a move waits for this gateway. It does not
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
	return s.cutOverGroup(ctx, x, c)
}

func (s *PlanMover) cutOverGroup(ctx context.Context, x *migration, c *planmove.Cutover) error {
	if !x.pastFence() {
		if c.Interrupted {
			return fmt.Errorf("%w: its gateway has restarted or lost its connection, and has rolled the cutover back", api.ErrUnavailable)
		}
		if err := checkSourceStops(ctx, x.g); err != nil {
			return err
		}
	} else if c.Serve { // the fence may have been finished without this order, after a restart
		if err := x.g.MarkOutdated(); err != nil {
			return err
		}
	}

	disks, started, err := s.migrateToDisks(ctx, x)
	if err == nil && x.pastFence() {
		err = c.Reach(planmove.Verified, disks)
	}
	if err == nil && x.state() != migrate.Done {
		onOrder := func(sys *cutover) migrate.System {
			sys.served = c.Serve
			return ordered{withoutStart{sys}, c, disks}
		}
		err = x.cutOver(ctx, onOrder, func(api.Progress) {})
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

// pastFence reports whether the group's cutover has passed its point of no return.
func (x *migration) pastFence() bool {
	return x.state() == migrate.Fenced || x.state() == migrate.Done && x.g.Moved()
}

// migrateToDisks returns the IDs of the standby disks to which a group migrates. It starts that
// migration if there is none.
func (s *PlanMover) migrateToDisks(ctx context.Context, x *migration) (disks []string, started bool, _ error) {
	if started = !x.pastFence() && !x.current().Active(); started {
		if _, err := s.migrations.StartMigration(ctx, x.g.Name, api.MigrationStart{}); err != nil {
			return nil, false, err
		}
	}

	m := x.current()
	if m.Clone != nil || m.Handover {
		return nil, false, api.Advise(fmt.Errorf("%w: group %s has a migration that does not go to its standby disks", api.ErrConflict, x.g.Name),
			"%s", api.Step("to cancel that migration", "weir migrate abort "+shell.Word(x.g.Name)))
	}

	for _, d := range m.Disks {
		disks = append(disks, d.ID)
	}

	return disks, started, nil
}

// checkSourceStops refuses a group whose machine would keep running beside its copy. A host that
// is merely disconnected counts too, because it may have writes in its cache.
func checkSourceStops(ctx context.Context, g *group.Group) error {
	hook := g.Hooks.Path(group.HookQuiesce)
	if there, err := daemon.Exists(hook); there || err != nil {
		return err
	}

	if m := g.Summary().Protection; m != nil && !m.Ended() && m.Kind == api.SourceOther { // a cutover stops only VMs and servers
		return api.Advise(fmt.Errorf("%w: Weir cannot stop machine %s before its copy starts", api.ErrConflict, g.Name),
			"install a hook as %s that stops its applications and frees its addresses", hook)
	}

	release, err := g.Shared.Access.GuardAfterLogout(ctx, "is being moved", g.VolumeIDs()...)
	if err == nil {
		release()
	}
	return err
}

// withoutStart leaves out the start hook, because the node starts the machine.
type withoutStart struct{ migrate.System }

func (withoutStart) Start(context.Context, *migrate.Migration) error { return nil }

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
