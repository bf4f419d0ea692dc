package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// prepareTimeout allows for the node's readiness check.
const prepareTimeout = 3 * time.Minute

// Hosts tells which host has attached a volume, or "" if none has.
type Hosts interface {
	AttachedTo(export string) string
}

// PlanMover cuts over the groups of a recovery plan, and has the plan's node start their machines.
type PlanMover struct {
	migrations *Migrator
	hosts      Hosts
	running    sync.Map    // the keys are the plans whose cutover is running
	announced  chan string // the plans for Serve
}

// NewPlanMover returns the service for the plans whose groups belong to this gateway.
func NewPlanMover(migrations *Migrator, hosts Hosts) *PlanMover {
	return &PlanMover{migrations: migrations, hosts: hosts, announced: make(chan string, 64)}
}

// planMove is one attempt to move a plan.
type planMove struct {
	*PlanMover
	in     api.PlanCutoverRequest
	report func(api.Progress)
	run    api.Run // as the node has last described it
	groups []*migration
}

// CutoverPlan implements admin.PlanCutovers.
func (s *PlanMover) CutoverPlan(ctx context.Context, in api.PlanCutoverRequest, report func(api.Progress)) (api.Run, error) {
	set := s.migrations.groups
	if _, err := set.Cluster.Up(); err != nil {
		return api.Run{}, err
	}

	p := &planMove{PlanMover: s, in: in, report: report}
	if err := p.move(ctx); err != nil {
		return api.Run{}, err
	}
	if err := p.follow(ctx); err != nil {
		return api.Run{}, err
	}
	return p.run, nil
}

// move does the gateway's share of the move, after which the node continues by itself.
func (p *planMove) move(ctx context.Context) error {
	if _, running := p.running.LoadOrStore(p.in.Plan, true); running {
		return fmt.Errorf("%w: another command is cutting over plan %s", api.ErrConflict, p.in.Plan)
	}
	defer p.running.Delete(p.in.Plan)
	for _, step := range []func(context.Context) error{p.find, p.cutOver, noreturn.Pass, p.start} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// call sends a request to the plan's node, or to any node as long as that is not known.
func (p *planMove) call(ctx context.Context, r *rpc.MovePlanRequest) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()

	set := p.migrations.groups
	r.Node, r.Gateway, r.Plan = p.run.Node, set.Proc.CertName, p.in.Plan
	r.Machines, r.Hosts = p.in.Machines, p.in.Hosts

	reply, err := rpc.NewPlansClient(set.Cluster.Conn).MovePlan(ctx, r)
	if err != nil {
		return apierr.FromCluster(err)
	}

	p.run = api.Run{}
	return json.Unmarshal(reply.GetRun(), &p.run)
}

// find looks up the plan's groups.
func (p *planMove) find(ctx context.Context) error {
	if err := p.call(ctx, &rpc.MovePlanRequest{Check: true}); err != nil {
		return err
	}

	for _, name := range p.in.Skip {
		if !slices.ContainsFunc(p.run.Machines, func(m api.RunMachine) bool { return m.Group == name }) {
			return api.Advise(fmt.Errorf("%w: group %q in plan %s", api.ErrNotFound, name, p.in.Plan), "give it as GATEWAY/GROUP, as the plan does")
		}
	}

	for _, m := range p.run.Machines {
		x, err := p.migrations.find(m.GroupID)
		if err != nil {
			return fmt.Errorf("group %s: %w", m.Group, err)
		}
		p.groups = append(p.groups, x)
	}

	return nil
}

// pastFence reports whether the group's cutover has passed its point of no return.
func (x *migration) pastFence() bool {
	return x.state() == migrate.Fenced || x.state() == migrate.Done && x.g.Moved()
}

// cutOver cuts over the groups that are not cut over yet, after the node has agreed to start the
// machines.
func (p *planMove) cutOver(ctx context.Context) error {
	if p.run.State != api.RunWaiting {
		return nil
	}

	var disks, started []string
	var err error
	for _, x := range p.groups {
		if !x.pastFence() {
			err = errors.Join(err, p.checkSourceStops(x.g))
		}
	}

	for _, x := range p.groups {
		if err != nil {
			break
		}
		own, isNew, refusal := p.migrateToDisks(ctx, x)
		if disks, err = append(disks, own...), refusal; isNew {
			started = append(started, x.g.Name)
		}
	}

	if err == nil {
		p.report(api.Progress{What: "checking the standby site"})
		err = p.call(ctx, &rpc.MovePlanRequest{Action: rpc.MovePrepare, Disks: disks})
	}

	if err == nil {
		err = p.cutOverTogether(ctx)
	}
	if err != nil && !slices.ContainsFunc(p.groups, (*migration).pastFence) {
		p.undo(context.WithoutCancel(ctx), started)
	}
	return err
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

// checkSourceStops refuses a group whose machine would keep running beside its copy.
func (s *PlanMover) checkSourceStops(g *group.Group) error {
	hook := g.Hooks.Path(group.HookQuiesce)
	if there, err := daemon.Exists(hook); there || err != nil {
		return err
	}

	if m := g.Summary().Protection; m != nil && !m.Ended() && m.Kind == api.SourceOther { // a cutover stops only VMs and servers
		return api.Advise(fmt.Errorf("%w: Weir cannot stop machine %s before its copy starts", api.ErrConflict, g.Name),
			"install a hook as %s that stops its applications and frees its addresses", hook)
	}

	for _, v := range g.Path.Volumes() {
		if host := s.hosts.AttachedTo(v.Name()); host != "" {
			return api.Advise(fmt.Errorf("%w: volume %s is attached by %s, and nothing would stop that machine before its copy starts", api.ErrConflict, v.Name(), host),
				"shut the machine down, or install a hook that does so as %s", hook)
		}
	}

	return nil
}

// undo ends the waiting move and the migrations that this attempt has started, after a failure that
// left every group unfenced.
func (p *planMove) undo(ctx context.Context, started []string) {
	ctx, cancel := context.WithTimeout(ctx, cluster.ElectionGrace)
	defer cancel()

	var errs []error
	for _, name := range started {
		_, err := p.migrations.AbortMigration(ctx, name)
		errs = append(errs, err)
	}

	if p.run.ID != "" {
		errs = append(errs, p.call(ctx, &rpc.MovePlanRequest{Action: rpc.MoveCancel}))
	}
	if err := errors.Join(errs...); err != nil {
		p.migrations.groups.Proc.Log.Warn("a failed move of a plan is not completely undone", "plan", p.in.Plan, "err", err)
	}
}

// withoutStart leaves out the start hook, because the node starts the machine.
type withoutStart struct{ migrate.System }

func (withoutStart) Start(context.Context, *migrate.Migration) error { return nil }

// cutOverTogether runs the cutovers in lockstep, and finishes those that an earlier attempt has
// left fenced.
func (p *planMove) cutOverTogether(ctx context.Context) error {
	if slices.ContainsFunc(p.groups, (*migration).pastFence) {
		if err := noreturn.Pass(ctx); err != nil {
			return err
		}
	}

	var steps []int
	joins := make([]bool, len(p.groups))
	for i, x := range p.groups {
		if joins[i] = !x.pastFence(); joins[i] {
			steps = append(steps, p.run.Machines[i].Step)
		}
	}

	all, ctx, release := newLockstep(ctx, steps)
	defer release()

	members, errs := all.members, make([]error, len(p.groups))
	var work sync.WaitGroup
	var reporting sync.Mutex
	for i, x := range p.groups {
		wrap := func(sys *cutover) migrate.System { return withoutStart{sys} }
		if joins[i] {
			m := members[0]
			members = members[1:]
			wrap = func(sys *cutover) migrate.System {
				m.System = withoutStart{sys}
				return m
			}
		} else if x.state() == migrate.Done {
			continue
		}

		work.Go(func() {
			errs[i] = x.cutOver(ctx, wrap, func(step api.Progress) {
				reporting.Lock()
				defer reporting.Unlock()
				step.What = x.g.Name + ": " + step.What
				p.report(step)
			})
			if errs[i] != nil {
				all.abort(errOtherGroup)
			}
		})
	}

	work.Wait()
	return p.explain(errs)
}

// explain returns the errors that caused the cutovers to fail, and says in which state the groups
// are.
func (p *planMove) explain(errs []error) error {
	var causes []error
	var fenced []string
	for i, err := range errs {
		followed := errors.Is(err, errOtherGroup) || errors.Is(err, context.Canceled)
		if err != nil && (!followed || errors.Is(err, migrate.ErrResume)) {
			causes = append(causes, fmt.Errorf("group %s: %w", p.groups[i].g.Name, err))
		}
		if p.groups[i].pastFence() {
			fenced = append(fenced, p.groups[i].g.Name)
		}
	}

	err := cmp.Or(errors.Join(causes...), cmp.Or(errs...))
	switch {
	case err == nil:
		return nil
	case len(fenced) > 0:
		return api.Advise(err, "%s", api.Step("no machine was started, and these groups are fenced: "+strings.Join(fenced, ", ")+". Remove the cause, and finish the move", p.command()))
	case errors.Is(err, migrate.ErrResume):
		return api.Advise(err, "no group was fenced, but applications on the source may still be stopped; start them, remove the cause and try again")
	}

	return api.Advise(err, "no group was fenced, and all cutovers were rolled back; remove the cause and try again")
}

func (p *planMove) command() string {
	return "weir migrate cutover --plan " + shell.Word(p.in.Plan) + p.in.Flags()
}

// closeServed closes to hosts the volumes that a gateway of the standby site is about to serve.
func (p *planMove) closeServed() {
	for _, x := range p.groups {
		id := x.g.Path.ID().String()
		if !slices.ContainsFunc(p.run.Machines, func(m api.RunMachine) bool { return m.Serve && m.GroupID == id }) {
			continue
		}
		if err := x.g.MarkOutdated(); err != nil { // the volumes are closed, and Group.WatchHolder repeats the recording
			x.g.Proc.Log.Warn("cannot record that the volumes are outdated", "group", x.g.Name, "err", err)
		}
	}
}

// start has the node start the machines. The node learns of the cutover with the gateway's next
// status report.
func (p *planMove) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	p.closeServed()
	p.report(api.Progress{What: "starting the machines"})

	for {
		err := p.call(ctx, &rpc.MovePlanRequest{Action: rpc.MoveStart, Skip: p.in.Skip})
		if err == nil {
			return nil
		}
		if !errors.Is(err, api.ErrUnavailable) || backoff.Sleep(ctx, daemon.ProgressInterval) != nil {
			return api.Advise(err, "%s", api.Step("all groups are cut over, but their machines may not have started; to start them", p.command()))
		}
	}
}

// follow waits for the result of the move, also while its node restarts.
func (p *planMove) follow(ctx context.Context) error {
	for p.run.State != api.RunDone {
		progress := p.run.Progress()
		if backoff.Sleep(ctx, daemon.ProgressInterval) != nil {
			return apierr.Timeout(ctx, "node "+p.run.Node+" continues to start the machines")
		}

		id := p.run.ID
		if err := p.call(ctx, &rpc.MovePlanRequest{Check: true}); errors.Is(err, api.ErrUnavailable) {
			progress.Waiting = "the cluster or node " + p.run.Node + " does not answer; check it and the link, because the move continues only there"
		} else if err != nil {
			return err
		} else if p.run.ID != id {
			return fmt.Errorf("%w: move %s was replaced by another run at the standby site", api.ErrConflict, id)
		}

		p.report(progress)
	}

	return nil
}
