package planservice

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
	"github.com/weirstor/weir/replicate/rpc"
)

// ReviewFailover implements admin.Runs. It prepares the failover on a copy of the plan, so that it
// cannot differ from the real one.
func (s *Service) ReviewFailover(ctx context.Context, in api.PlanFailoverRequest) (api.PlanReview, error) {
	all, groups, err := s.view(ctx)
	if err != nil {
		return api.PlanReview{}, err
	}

	p, err := s.store.get(ctx, in.Plan)
	if err != nil {
		return api.PlanReview{}, err
	}

	s.resolve(p, claimsOf(all), groups)
	a, err := s.prepareFailover(ctx, p, groups, in, true)
	if err != nil {
		return api.PlanReview{}, err
	}

	out := api.PlanReview{
		Plan:       in.Plan,
		NeedsForce: a.needsForce(),
		Machines:   make([]api.ReviewMachine, len(p.Plan.Machines)),
	}

	hardware := make([]api.MachineDefinition, len(out.Machines))
	daemon.InParallel(len(hardware), func(i int) { out.Machines[i], hardware[i] = a.review(ctx, p.Plan.Machines[i]) })
	toStart, definitions := p.Plan, map[string]api.MachineDefinition{}
	toStart.Machines = nil

	for i, m := range p.Plan.Machines {
		if r := out.Machines[i]; r.Action == api.ReviewStart && machineOf(a.run, r.GroupID).Domain == "" {
			m.Start = api.StartAlways
			toStart.Machines, definitions[m.Group] = append(toStart.Machines, m), hardware[i]
		}
	}

	out.Problems = bounded(s.hypervisors.Check(ctx, toStart, definitions).Problems)
	return out, ctx.Err()
}

// review describes what the attempt does with a machine, and returns the hardware of one that it
// starts or defines.
func (a *attempt) review(ctx context.Context, entry api.PlanMachine) (out api.ReviewMachine, _ api.MachineDefinition) {
	id := a.plan.GroupIDs[entry.Group]
	g, m := a.groups[id], machineOf(a.run, id)
	out = api.ReviewMachine{
		Name:    cmp.Or(g.GetMachine().GetName(), entry.Group),
		GroupID: id,
		Host:    describe.HomeGateway(g),
		Step:    entry.Step,
		Action:  api.ReviewSkip,
	}

	out.Serve = entry.Serve

	switch {
	case slices.Contains(a.plan.retired, id):
		out.Reason = "It is retired."
	case m != nil && succeeded(m.Result) && describe.Away(g):
		out.Action, out.Point, out.Reason = api.ReviewKeep, m.Point, "It has already been failed over."
	case a.joins && a.wanted[id] && (m == nil || m.Explanation == notSelected):
		out.Reason = "It is added when the running failover has finished."
	case m != nil && m.Result == api.ResultSkipped:
		out.Reason = m.Explanation
	case m != nil && succeeded(m.Result):
		out.Reason = "It has returned to its host."
	case m == nil || !a.wanted[id]:
		out.Reason = notSelected
	case m.Result == api.ResultFailed:
		out.Action, out.Reason = api.ReviewBlocked, m.Explanation
	default:
		if out.Action, out.Point, out.Reason = api.ReviewStart, m.Point, m.PowerReason; m.Off {
			out.Action = api.ReviewDefine
		}
		selected := a.selectedByTime(ctx, *m)
		out.Journal = selected.Journal
		out.Coverage = selected.Coverage
		hardware := a.reviewPoint(ctx, *m, &out)
		return out, hardware
	}

	return out, api.MachineDefinition{}
}

// selectedByTime returns the selection that has led to the stored point of m. It is empty if no time
// has selected that point.
func (a *attempt) selectedByTime(ctx context.Context, m api.RunMachine) cluster.Selected {
	id, err := rpc.ToGroup(a.groups[m.GroupID].GetGroup())
	if err != nil || a.in.Time.IsZero() {
		return cluster.Selected{}
	}

	selected, _ := a.cluster.PointAt(ctx, id, cluster.TimeQuery{Time: a.in.Time, Preview: true}) // choosePoints has reported an error
	if describe.RPCPoint(selected.Point.GetPoint()).Digest != m.Point.Digest {
		return cluster.Selected{}
	}
	return selected
}

// reviewPoint adds what depends on the recovery point of m, and returns the hardware at that point.
func (a *attempt) reviewPoint(ctx context.Context, m api.RunMachine, out *api.ReviewMachine) api.MachineDefinition {
	if i := slices.IndexFunc(a.tried, func(f api.Failover) bool { return f.ID == m.GroupID }); i >= 0 {
		out.Loss, out.Warnings = a.tried[i].Loss, lostWarning(a.tried[i].LostRanges)
		if served := a.tried[i].Served; m.Serve && served != nil && !m.Off {
			out.Reason = "Gateway " + served.Gateway + " serves its volumes."
			out.Warnings = append(out.Warnings, served.Warnings...)
		}
		if a.tried[i].State == api.FailoverDone { // without the plan
			m.Point, out.Point = a.tried[i].Point, a.tried[i].Point
		}
	}

	if m.Serve {
		return api.MachineDefinition{}
	}

	var machine api.Machine
	info, _, err := a.findPoint(ctx, m)
	if err == nil {
		machine, err = a.machines.At(ctx, info)
	}
	if out.Warnings = append(out.Warnings, machine.Notes...); err != nil {
		out.Warnings = append(out.Warnings, refusalOf(err).after("Its definition cannot be read"))
	}

	networks := recoveryplan.NetworkMap{Bridges: a.run.Networks, Same: a.run.SameNetworks}
	for _, nic := range machine.Definition.NICs {
		out.Networks = append(out.Networks, api.ReviewNetwork{Name: recoveryplan.NetworkOf(nic), Bridge: networks.Bridge(nic)})
	}

	return machine.Definition
}
