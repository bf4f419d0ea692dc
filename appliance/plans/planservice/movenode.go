package planservice

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/plans/planmove"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// CutoverPlan implements admin.PlanCutovers. The gateways learn of the move from MovesOf,
// and it continues if ctx ends.
func (s *Service) CutoverPlan(ctx context.Context, in api.PlanCutoverRequest, report func(api.Progress)) (api.Run, error) {
	_, groups, err := s.viewOne(ctx, in.Plan)
	if err != nil {
		return api.Run{}, err
	}

	var r *runRecord
	_, err = s.updatePlan(ctx, in.Plan, groups, func(p *plan) (err error) {
		r, err = s.beginMove(ctx, p, groups, in)
		return err
	})
	if err != nil {
		return api.Run{}, err
	}

	_ = noreturn.Pass(ctx) // the run is stored, and continues even if the caller has just gone
	return s.follow(ctx, in.Plan, r.ID, isDone, func(progress api.Progress) {
		all, _ := s.store.cached()
		if r := cuttingOver(named(all, in.Plan)); r != nil {
			progress.What = r.Cutover.Text()
		}
		report(progress)
	})
}

// cuttingOver returns the move whose cutovers the nodes are coordinating, or nil. p may be nil.
func cuttingOver(p *plan) *runRecord {
	if p == nil {
		return nil
	}
	return p.newest(func(r *runRecord) bool { return r.State == api.RunWaiting && r.Cutover != nil })
}

// beginMove returns the run that serves the request, and starts it in p if that is needed.
func (s *Service) beginMove(ctx context.Context, p *plan, groups groupSet, in api.PlanCutoverRequest) (*runRecord, error) {
	d, err := s.draftMove(p, groups, in.Selection)
	if err != nil {
		return nil, err
	}

	if r := d.last; r != nil && r.unfinished() && r.Cutover != nil && !slices.ContainsFunc(d.Machines, func(m api.RunMachine) bool { return machineOf(r, m.GroupID) == nil }) {
		if r.State != api.RunWaiting {
			return r, nil
		}
		p.changed = append(p.changed, r)
		return r, r.skip(in.Skip, groups)
	}

	if d.served() {
		return d.last, nil
	}
	if err := s.checkMove(p, d); err != nil {
		return nil, err
	}
	if err := d.skip(in.Skip, groups); err != nil {
		return nil, err
	}
	if d.Cutover, err = s.planCutovers(ctx, p, groups, d); err != nil {
		return nil, err
	}

	p.start(d.runRecord)
	return d.runRecord, nil
}

// planCutovers checks all that the node can check. A machine that cannot move becomes a failed
// member.
func (s *Service) planCutovers(ctx context.Context, p *plan, groups groupSet, d moveDraft) (*planmove.Record, error) {
	disks, err := s.cluster.Disks(ctx)
	if err != nil {
		return nil, err
	}

	together, err := s.obstacles(ctx, p, groups, d.added)
	if err != nil {
		return nil, err
	}

	c := &planmove.Record{Attempt: ident.NewUUID().String()}
	for _, m := range d.Machines {
		g := groups[m.GroupID]
		if d.isCutOver(m, g, disks) {
			continue
		}

		member := planmove.Member{
			Group:    m.GroupID,
			Name:     m.Group,
			Gateway:  g.GetGatewayName(),
			Step:     m.Step,
			Optional: m.Optional,
		}

		if d.added[m.GroupID] && together != "" {
			alone, err := s.obstacles(ctx, p, groups, map[string]bool{m.GroupID: true})
			if err != nil {
				return nil, err
			}
			member.Fail(alone)
		}

		if _, err := standbyDisks(m, g, disks, s.node()); err != nil && d.added[m.GroupID] {
			member.Fail(refusalOf(err).cause)
		}

		c.Members = append(c.Members, member)
	}

	c.Began = time.Now()
	c.Advance(c.Began, groups.gatewayLost)
	if together != "" { // the others may still lack memory
		together, err = s.obstacles(ctx, p, groups, c.Moving())
	}

	retries := slices.ContainsFunc(d.Machines, func(m api.RunMachine) bool { return isPending(m) && !d.added[m.GroupID] })
	if len(c.Moving()) == 0 && !retries {
		for _, m := range c.Members {
			together += "\n" + m.Name + ": " + m.Error
		}
	}

	switch {
	case err != nil || together == "":
	case p.Temporary: // the user knows of no plan
		err = fmt.Errorf("%w: the groups cannot move yet:\n%s", api.ErrConflict, strings.TrimSpace(together))
	default:
		err = api.Advise(fmt.Errorf("%w: plan %s is not ready for this move, and no machine was stopped:\n%s", api.ErrConflict, d.Plan, strings.TrimSpace(together)),
			"remove the cause, or select other machines with --host or --machine")
	}

	c.Began = time.Now()
	return c, err
}

func (set groupSet) gatewayLost(groupID string) bool {
	return slices.Contains([]string{api.GatewaySilent, api.GatewayStopped, api.GatewayRevoked}, set[groupID].GetContact().GetState())
}

// MovesOf returns the plans whose moves wait for a gateway. It needs no leader.
func (s *Service) MovesOf(gateway string) (names []string) {
	all, _ := s.store.cached()
	for _, p := range all {
		if r := cuttingOver(p); r != nil && len(r.Cutover.OrdersFor(gateway).Groups) > 0 {
			names = append(names, p.name())
		}
	}
	return names
}

// MovePlan implements raftstore.PlanMover.
func (s *Service) MovePlan(ctx context.Context, in *rpc.MovePlanRequest) (*rpc.MovePlanReply, error) {
	if in.GetAction() != rpc.MoveExchange {
		return nil, fmt.Errorf("%w: a planned move is started on a provider node", rpc.ErrBadRequest)
	}

	orders, err := s.exchangeMove(ctx, in)
	if err != nil {
		return nil, apierr.ToRPC(err)
	}
	return &rpc.MovePlanReply{Orders: orders}, nil
}

// exchangeMove records a gateway's report, and returns its orders. Any node can do that.
func (s *Service) exchangeMove(ctx context.Context, in *rpc.MovePlanRequest) ([]byte, error) {
	var report planmove.Report
	if err := json.Unmarshal(in.GetReport(), &report); err != nil {
		return nil, fmt.Errorf("%w: the report of a move: %w", api.ErrInvalid, err)
	}
	if err := s.up(); err != nil {
		return nil, err
	}

	all, err := s.store.all(ctx)
	p := named(all, in.GetPlan())
	if r := cuttingOver(p); r != nil && slices.ContainsFunc(r.Cutover.Members, func(m planmove.Member) bool {
		_, news := r.Cutover.News(m, in.GetGateway(), report)
		return news
	}) {
		p, err = s.advanceMove(ctx, p.name(), in.GetGateway(), report)
	}

	if err != nil {
		return nil, err
	}

	var orders planmove.Orders
	if r := cuttingOver(p); r != nil {
		orders = r.moveOrders(in.GetGateway())
	}
	return json.Marshal(orders)
}

// moveOrders returns the orders of a gateway in the waiting move r.
func (r *runRecord) moveOrders(gateway string) planmove.Orders {
	orders := r.Cutover.OrdersFor(gateway)
	for _, m := range r.Machines {
		if order, ok := orders.Groups[m.GroupID]; ok {
			order.Serve = m.Serve
			orders.Groups[m.GroupID] = order
		}
	}
	return orders
}

// watchMoves advances this node's moves when no gateway reports.
func (s *Service) watchMoves(ctx context.Context) {
	all, _ := s.store.cached()
	for _, p := range all {
		if p.Temporary && p.Node == s.node() && p.idleFor(s.proc.Clock.Now()) > temporaryGrace {
			s.dropTemporary(ctx, p.name())
		}

		r := cuttingOver(p)
		if r == nil || r.Node != s.node() || s.proc.Phase() != api.HealthOK {
			continue
		}

		next := *r.Cutover
		next.Members = slices.Clone(next.Members)
		next.Advance(time.Now(), groupsOf(s.cluster.CachedStatus()).gatewayLost)

		if !next.Settled() && slices.Equal(next.Members, r.Cutover.Members) {
			continue
		}
		if _, err := s.advanceMove(ctx, p.name(), "", planmove.Report{}); err != nil && !errors.Is(err, context.Canceled) {
			s.proc.Log.Warn("cannot continue a planned move; retrying", "plan", p.name(), "err", err)
		}
	}
}

// advanceMove applies a gateway's report, which may be empty, and starts the machines once all
// cutovers have ended.
func (s *Service) advanceMove(ctx context.Context, name, gateway string, report planmove.Report) (*plan, error) {
	groups, err := s.groups(ctx)
	if err != nil {
		return nil, err
	}

	disks, err := s.cluster.Disks(ctx)
	if err != nil {
		return nil, err
	}
	defer s.wakeUp()

	return s.store.update(ctx, name, func(p *plan) error {
		r := cuttingOver(p)
		if r == nil {
			return nil
		}

		for i, member := range r.Cutover.Members {
			if u, news := r.Cutover.News(member, gateway, report); news {
				r.applyUpdate(&r.Cutover.Members[i], u, groups[member.Group], disks)
			}
		}

		r.Cutover.Advance(time.Now(), groups.gatewayLost)
		if r.Cutover.Settled() && r.concludeCutovers(groups, disks) {
			s.startMove(ctx, p, r, groups)
		} else {
			p.changed = append(p.changed, r)
		}

		return nil
	})
}

// applyUpdate records a machine's disks and power state together with the last stage before its
// stop.
func (r *runRecord) applyUpdate(member *planmove.Member, u planmove.Update, g *rpc.GroupStatus, disks []api.Disk) {
	if u.Error != "" && u.LeftStopped {
		member.Error = "" // more urgent than the reason for the rollback
	}

	member.Fail(u.Error)
	if m := machineOf(r, member.Group); m != nil && len(m.Disks) == 0 && u.Stage >= planmove.Drained && member.Error == "" {
		var err error
		if m.Disks, err = standbyDisks(*m, g, withIDs(disks, u.Disks), r.Node); err != nil {
			member.Fail(refusalOf(err).cause)
		}
		keepPower(m, g)
	}

	member.Stage = u.Stage
}

// concludeCutovers fails the machines that are not cut over. It reports false, and changes nothing,
// while the cluster has yet to show a cutover that a gateway has reported.
func (r *runRecord) concludeCutovers(groups groupSet, disks []api.Disk) bool {
	moving, reasons := r.Cutover.Moving(), map[string]string{}
	missing := func(m api.RunMachine) bool { return !succeeded(m.Result) && !r.isCutOver(m, groups[m.GroupID], disks) }
	if !r.Cutover.Overdue(time.Now()) && slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return moving[m.GroupID] && missing(m) }) {
		return false
	}

	for _, member := range r.Cutover.Members {
		reasons[member.Group] = strings.TrimSuffix(member.Error, ".")
	}

	for i := range r.Machines {
		if m := &r.Machines[i]; missing(*m) {
			text := "It was not moved: "
			if leftHome(groups[m.GroupID]) {
				text = "It is stopped at home, and its cutover is not finished: "
			}
			m.Phase, m.Result, m.Explanation = api.MachineDone, api.ResultFailed, text+cmp.Or(reasons[m.GroupID], "the cluster does not show its cutover")+"."
		}
	}

	return true
}
