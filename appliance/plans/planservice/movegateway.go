package planservice

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// MovePlan implements raftstore.PlanMover. The gateway decides only when its own machines start.
// What starts, and on which disks, comes from the plan and from the cluster's state.
func (s *Service) MovePlan(ctx context.Context, in *rpc.MovePlanRequest) (_ *rpc.MovePlanReply, err error) {
	reply := &rpc.MovePlanReply{Selected: true}
	switch {
	case s.proc.Role != api.RoleProvider:
		err = fmt.Errorf("%w: recovery plans need a node that weir provider has started", api.ErrConflict)
	case in.GetAction() == rpc.MoveExchange:
		reply.Orders, err = s.exchangeMove(ctx, in)
	default:
		reply.Run, err = (&gatewayMove{Service: s, in: in}).serve(ctx)
	}

	if err != nil {
		return nil, apierr.ToRPC(err)
	}
	return reply, nil
}

// gatewayMove is a request of a gateway that orders the cutovers of its own machines by itself.
type gatewayMove struct {
	*Service
	in     *rpc.MovePlanRequest
	groups groupSet
}

func (v *gatewayMove) owns(groupID string) bool {
	g := v.groups[groupID]
	return g.GetGatewayName() == v.in.GetGateway() || leftHome(g) && describe.HomeGateway(g) == v.in.GetGateway()
}

// serve returns the move as the gateway may see it.
func (v *gatewayMove) serve(ctx context.Context) (_ []byte, err error) {
	var all []*plan
	if all, v.groups, err = v.view(ctx); err != nil {
		return nil, err
	}

	p := named(all, v.in.GetPlan())
	d, err := v.draft(p)
	r := d.runRecord
	switch {
	case err != nil:
	case !v.in.GetCheck():
		_, err = v.updatePlan(ctx, p.name(), v.groups, func(p *plan) (err error) {
			r, err = v.act(ctx, p)
			return err
		})
		v.wakeUp()
	case d.last == nil:
		r.ID, r.Node = "", p.Node
	case len(d.added) == 0 || v.interrupted(d.last):
		r = d.last
	}

	if err != nil {
		return nil, err
	}

	visible := api.Run{RunSummary: r.RunSummary}
	for _, m := range r.Machines {
		moved := m.Domain != "" || m.Served != nil || describe.Served(v.groups[m.GroupID])
		if v.owns(m.GroupID) && (r.State != api.RunWaiting || !moved) { // the gateway cuts over all that a waiting move shows
			visible.Machines = append(visible.Machines, api.RunMachine{
				PlanMachine: api.PlanMachine{Group: m.Group, Step: m.Step, Optional: m.Optional, Serve: m.Serve},
				GroupID:     m.GroupID,
				Point:       m.Point,
				Phase:       m.Phase,
				Result:      m.Result,
				Started:     m.Started,
				Ended:       m.Ended,
				Served:      m.Served,
			})
		}
	}

	return json.Marshal(visible)
}

// draft refuses a request that would affect the cutover of another gateway's machine. p may be nil.
func (v *gatewayMove) draft(p *plan) (moveDraft, error) {
	foreign := fmt.Errorf("%w: there is no recovery plan %q whose groups all belong to gateway %s", api.ErrNotFound, v.in.GetPlan(), v.in.GetGateway())
	if p == nil || !slices.ContainsFunc(p.Plan.Machines, func(m api.PlanMachine) bool { return v.owns(p.GroupIDs[m.Group]) }) {
		return moveDraft{}, foreign
	}

	d, err := v.draftMove(p, v.groups, api.Selection{Machines: v.in.GetMachines(), Hosts: v.in.GetHosts()})
	if err != nil {
		return d, err
	}

	for id := range d.added {
		if !v.owns(id) {
			return d, fmt.Errorf("%w: these machines do not all belong to gateway %s; %s", api.ErrConflict, v.in.GetGateway(),
				api.Step("run the command on node "+p.Node+", or move only this host's machines with",
					moveCommand(p.name())+" --host "+shell.Word(v.in.GetGateway())))
		}
	}

	if r := d.last; r != nil && r.State == api.RunWaiting && (r.Cutover != nil || slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return r.adds(m) && !v.owns(m.GroupID) })) {
		return d, busy(r)
	}
	return d, nil
}

// adds reports whether m was still at home when the move r began to wait.
func (r *runRecord) adds(m api.RunMachine) bool { return m.Domain == "" && r.Terms[m.GroupID] == 0 }

// interrupted reports whether a cutover has fenced a group of r without starting the machines. Such
// a move is finished as it was prepared.
func (v *gatewayMove) interrupted(r *runRecord) bool {
	return r.State == api.RunWaiting && slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return r.adds(m) && describe.HasLeft(v.groups[m.GroupID]) })
}

func (v *gatewayMove) act(ctx context.Context, p *plan) (*runRecord, error) {
	d, err := v.draft(p)
	switch action := v.in.GetAction(); {
	case err != nil:
		return nil, err
	case action == rpc.MovePrepare && (d.last == nil || len(d.added) > 0 && !v.interrupted(d.last)):
		return d.runRecord, v.prepare(ctx, p, d)
	case d.last == nil || d.Node != v.node():
		return nil, fmt.Errorf("%w: node %s has not prepared a move of plan %s", api.ErrConflict, v.node(), p.name())
	case action == rpc.MoveCancel && d.last.State == api.RunWaiting:
		p.requestStop(d.last, stop{api.ResultCancelled, "The cutover was rolled back."}, time.Now())
	case action == rpc.MoveStart && d.last.State == api.RunWaiting:
		return d.last, v.start(ctx, p, d.last)
	case action == rpc.MoveStart && isDone(d.last) && !d.served():
		return d.runRecord, v.start(ctx, p, d.runRecord)
	}

	return d.last, nil
}

// prepare checks that the machines can start, and records their disks.
func (v *gatewayMove) prepare(ctx context.Context, p *plan, d moveDraft) error {
	if err := v.checkMove(p, d); err != nil {
		return err
	}

	if problems, err := v.obstacles(ctx, p, v.groups, d.added); err != nil {
		return err
	} else if problems != "" { // they may name hypervisors and paths
		return fmt.Errorf("%w: plan %s is not ready; %s", api.ErrConflict, p.name(),
			api.Step("to see why, run on "+v.node(), "weir recovery check "+shell.Word(p.name())))
	}

	disks, err := v.cluster.Disks(ctx)
	for i, m := range d.Machines {
		if d.added[m.GroupID] && err == nil {
			d.Machines[i].Disks, err = standbyDisks(m, v.groups[m.GroupID], withIDs(disks, v.in.GetDisks()), v.node())
		}
	}

	p.start(d.runRecord)
	return err
}

func (v *gatewayMove) start(ctx context.Context, p *plan, r *runRecord) error {
	disks, err := v.cluster.Disks(ctx)
	if err != nil {
		return err
	}

	var pending, skip []string
	for _, m := range r.Machines {
		if isPending(m) && !r.isCutOver(m, v.groups[m.GroupID], disks) {
			pending = append(pending, m.Group)
		}
		if v.owns(m.GroupID) && slices.Contains(v.in.GetSkip(), m.Group) {
			skip = append(skip, m.Group)
		}
	}

	if len(pending) > 0 {
		return fmt.Errorf("%w: the cluster does not show the cutover of %s yet", api.ErrUnavailable, strings.Join(pending, ", "))
	}

	v.startMove(ctx, p, r, v.groups)
	return r.skip(skip, v.groups)
}
