package planservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/target/shell"
)

// attempt works out what one request for a failover has to do. It changes only its copy of the
// plan.
type attempt struct {
	*Service
	plan   *plan
	groups groupSet
	in     api.PlanFailoverRequest

	wanted, skipped, start, leaveOff map[string]bool // by group ID; wanted are those that are selected and not skipped

	run      *runRecord     // a new run, or an earlier one that is continued
	joins    bool           // the run has not finished, and is unchanged
	obstacle error          // why the first blocked machine cannot be failed over
	tried    []api.Failover // the dry run of the groups that will be fenced
}

// prepareFailover returns an error only if the request is refused as a whole. A machine that cannot
// proceed fails in the run.
func (s *Service) prepareFailover(ctx context.Context, p *plan, groups groupSet, in api.PlanFailoverRequest, preview bool) (*attempt, error) {
	a := &attempt{Service: s, plan: p, groups: groups, in: in}
	if err := a.readNames(); err != nil {
		return nil, err
	}
	if err := a.findRun(); err != nil || a.joins {
		return a, err
	}
	if err := s.checkHypervisors(p.only(a.wanted)); err != nil {
		return nil, err
	}

	repeats := a.run != nil
	if !repeats {
		a.run = s.newRun(p, api.RunFailover)
		a.run.At = pointsText(in.PlanPoints)
	}

	if err := a.chooseMachines(ctx, repeats); err != nil {
		return nil, err
	}

	r := a.run
	r.Fenced, r.Force, r.SkipCompare, r.Dir = false, in.Force, in.SkipCompare, cmp.Or(in.Dir, r.Dir)

	if r.At == pointsText(in.PlanPoints) {
		var err error
		if a.obstacle, err = s.choosePoints(ctx, p, r, groups, in.PlanPoints, preview); err != nil {
			return nil, err
		}
	}

	if !repeats {
		s.resumeLostRun(p, r, groups)
	}

	a.choosePower()
	return a, a.tryGroups(ctx)
}

func (a *attempt) readNames() error {
	var errs [4]error
	a.wanted, errs[0] = a.plan.selected(a.groups, a.in.Selection)
	a.skipped, errs[1] = a.plan.idsOf(a.groups, a.in.Skip)
	a.start, errs[2] = a.plan.idsOf(a.groups, a.in.Start)
	a.leaveOff, errs[3] = a.plan.idsOf(a.groups, a.in.LeaveOff)

	if err := cmp.Or(errs[:]...); err != nil {
		return err
	}
	if maps.DeleteFunc(a.wanted, func(id string, _ bool) bool { return a.skipped[id] }); len(a.wanted) == 0 {
		return fmt.Errorf("%w: every group of the plan is skipped or retired", api.ErrInvalid)
	}

	for name, id := range a.plan.GroupIDs {
		if a.start[id] && (a.leaveOff[id] || !a.wanted[id]) {
			return fmt.Errorf("%w: --start names %s, which is also left off, skipped, retired or not selected", api.ErrInvalid, name)
		}
	}

	return nil
}

// findRun sets the run that the request continues, if there is one. That is the one which has
// failed over some of the wanted machines, or else one that has failed over others to the same
// time.
func (a *attempt) findRun() error {
	p, at := a.plan, pointsText(a.in.PlanPoints)
	own := func(r *runRecord) bool { return r.Kind == api.RunFailover && r.Node == a.node() }
	var holders []*runRecord
	for id := range a.wanted {
		holders = append(holders, p.holder(a.groups, id))
	}

	last := p.lastRecovery()
	if last == nil || !last.unfinished() {
		last = p.newest(func(r *runRecord) bool { return r.Kind == api.RunFailover && slices.Contains(holders, r) })
	}
	if last == nil && !slices.Contains(holders, nil) { // all have been moved
		last = holders[0]
	}

	switch {
	case last == nil:
		a.run = p.newest(func(r *runRecord) bool { return own(r) && isDone(r) && r.At == at && r.current(a.groups) })
		if a.run != nil { // the objective applies to this incident
			a.run.Started = time.Now()
		}
	case own(last) && (at == "" || at == last.At) && (isDone(last) || !a.wantsOff(last)):
		a.run, a.joins = last, last.unfinished()
	case own(last) && last.unfinished():
		return api.Advise(busy(last), "%s", api.Steps(api.Step("to follow it", "weir failover --plan "+shell.Word(p.name())), stopAdvice(last)))
	case !a.in.Force && (last.State != api.RunWaiting || last.current(a.groups)):
		return api.Advise(fmt.Errorf("%w: %s %s on node %s may already have started the machines of plan %s", api.ErrConflict, last.Kind, last.ID, last.Node, p.name()),
			"%s", api.Steps(api.Step("to see its report", "weir recovery report "+shell.Word(p.name())+" "+shell.Word(last.ID)),
				"to fail over other machines once it has finished, select them with --host or --machine",
				"to start them again, make sure that they are off, remove their libvirt domains, and add --force"))
	}

	return nil
}

// wantsOff reports whether the request leaves off a machine that r starts.
func (a *attempt) wantsOff(r *runRecord) bool {
	return slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return a.leaveOff[m.GroupID] && !m.Off && m.Result != api.ResultSkipped })
}

// wantsMore reports whether the request asks for a machine that the run which it joins does not
// start. Without a selection, it does not ask for those of working hosts, so that the plain command
// follows any run.
func (a *attempt) wantsMore() bool {
	for id := range a.wanted {
		m := machineOf(a.run, id)
		switch {
		case m == nil || m.Explanation == notSelected:
			if !a.in.All() || a.in.Force || isGone(a.groups[id]) {
				return true
			}
		case m.Off && a.start[id], m.Result == api.ResultSkipped && !a.in.All():
			return true
		}
	}

	return false
}

// chooseMachines leaves exactly those machines of the run pending that it has to start or define.
func (a *attempt) chooseMachines(ctx context.Context, repeats bool) error {
	r, elsewhere := a.run, map[string]*runRecord{}
	moved := func(id string) bool {
		h := a.plan.holder(a.groups, id)
		return h != nil && h.Kind == api.RunMove
	}

	allMoved := !slices.ContainsFunc(slices.Collect(maps.Keys(a.wanted)), func(id string) bool { return !moved(id) })
	for id := range a.wanted {
		if h := a.plan.holder(a.groups, id); h != nil && h != r && (repeats || moved(id) && !allMoved) {
			elsewhere[id] = h
			delete(a.wanted, id)
		}
	}

	if repeats {
		if err := a.withdrawResults(ctx); err != nil {
			return err
		}
		r.addMembers(a.plan)
		r.reopenOnly(a.plan, a.wanted)
	}

	for i := range r.Machines {
		switch m := &r.Machines[i]; {
		case a.wanted[m.GroupID] || succeeded(m.Result):
		case elsewhere[m.GroupID] != nil:
			leaveOut(m, fmt.Sprintf("It belongs to %s %s. To repeat that, select the machine with --machine.", elsewhere[m.GroupID].Kind, elsewhere[m.GroupID].ID))
		case a.skipped[m.GroupID]:
			leaveOut(m, skippedByFlag)
		case m.Result == api.ResultFailed && a.isDown(m.GroupID): // the report keeps saying so
		case m.Result != api.ResultSkipped:
			leaveOut(m, notSelected)
		}
	}

	return nil
}

// isDown reports whether a machine that has failed in the run is still needed, and does not run
// elsewhere.
func (a *attempt) isDown(id string) bool {
	h := a.plan.holder(a.groups, id)
	return a.plan.memberIDs()[id] && (h == a.run || h == nil && isGone(a.groups[id]))
}

// choosePower decides which pending machines stay off. A decision stands once the group is fenced,
// because the host may have returned.
func (a *attempt) choosePower() {
	for m := range a.run.pending() {
		switch {
		case a.start[m.GroupID]:
			m.Off, m.PowerReason = false, "It is started on request."
		case a.leaveOff[m.GroupID]:
			m.Off, m.PowerReason = true, "It is left off on request."
		case a.plan.holder(a.groups, m.GroupID) != a.run || m.Start == api.StartAlways:
			a.decidePower(a.plan, m, a.groups, a.in.PlanPoints)
		}
	}
}

// tryGroups makes a dry run, and blocks the machines that would make it fail.
func (a *attempt) tryGroups(ctx context.Context) error {
	for m := range a.run.pending() {
		if err := a.gate.Check(gate.Op{Kind: gate.StartAtStandby, Subject: m.GroupID}); err != nil && m.Domain == "" && !a.in.Force {
			a.obstacle = cmp.Or(a.obstacle, block(m, err))
		}
	}

	in, obstacle := a.failoverRequest(ctx, a.run, a.groups)
	if errors.Is(obstacle, api.ErrUnavailable) {
		return obstacle
	}

	in.DryRun, a.obstacle = true, cmp.Or(a.obstacle, obstacle)

	// The groups compete for free space, so each part is tried together with those that have
	// passed, in the order of the steps.
	var passed []string
	var try func(ids []string) error
	try = func(ids []string) error {
		list, err := a.fenceGroups(ctx, a.run, limitedTo(in, slices.Concat(passed, ids)), func(api.Progress) {})
		switch {
		case err == nil:
			a.tried, passed = list, append(passed, ids...)
		case errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil:
			return err
		case len(ids) == 1:
			a.obstacle = cmp.Or(a.obstacle, block(machineOf(a.run, ids[0]), err))
		default:
			firstErr := try(ids[:len(ids)/2])
			secondErr := try(ids[len(ids)/2:])
			return cmp.Or(firstErr, secondErr)
		}

		return nil
	}

	if len(in.Groups) == 0 {
		return nil
	}
	return try(in.Groups)
}

// needsForce returns the gateways of the groups to be fenced that are not known to be gone.
func (a *attempt) needsForce() (gateways []string) {
	for _, f := range a.tried {
		if f.NeedsForce() {
			gateways = append(gateways, a.groups[f.ID].GetGatewayName())
		}
	}
	slices.Sort(gateways)
	return slices.Compact(gateways)
}

// checkForce refuses to fence a gateway that may be working, and offers the failover of the lost
// hosts instead.
func (a *attempt) checkForce() error {
	i := slices.IndexFunc(a.tried, api.Failover.NeedsForce)
	if i < 0 || a.in.Force {
		return nil
	}

	var lost, steps []string
	for _, f := range a.tried {
		if flag := "--host " + shell.Word(describe.HomeGateway(a.groups[f.ID])); isGone(a.groups[f.ID]) && !slices.Contains(lost, flag) {
			lost = append(lost, flag)
		}
	}

	if quoted := strings.Join(lost, " "); quoted != "" && a.in.Machines == "" && a.run.At == "" && len(a.skipped)+len(a.start)+len(a.leaveOff) == 0 {
		steps = append(steps, api.Step("to fail over only the machines of the lost hosts", "weir failover --plan "+shell.Word(a.in.Plan)+" "+quoted))
	} else if quoted != "" { // a whole command would drop the other options
		steps = append(steps, "to fail over only the machines of the lost hosts, select them with "+quoted)
	} else {
		steps = append(steps, api.Step("to move the machines without losing writes", "weir migrate cutover --plan "+shell.Word(a.in.Plan)+a.in.Flags()))
	}

	return api.Advise(fmt.Errorf("%w: gateway %s is not known to be gone, so the machine of %s may still be running; nothing was fenced", api.ErrConflict, a.tried[i].Gateway, a.tried[i].Name),
		"%s", api.Steps(append(steps, "to fail over anyway, add --force")...))
}

// withdrawResults takes the success from the wanted machines of a finished failover that have to be
// started: those that have gone off since, those that were left off and are requested, and those
// that have returned to a site that is lost once more.
func (a *attempt) withdrawResults(ctx context.Context) error {
	r := a.run
	off := a.hypervisors.NotRunning(ctx, r.Run)
	for i := range r.Machines {
		m := &r.Machines[i]
		id, g := m.GroupID, a.groups[m.GroupID]
		entry, _ := a.plan.entry(id)
		shouldRun := !a.leaveOff[id] && (!m.Off || a.start[id] || entry.Start == api.StartAlways && m.Start != api.StartAlways)
		switch {
		case !a.wanted[id] || !succeeded(m.Result):
		case r.Terms[id] == leftAt(g) && shouldRun && (m.Off || slices.Contains(off, id)):
			if err := a.gate.Check(gate.Op{Kind: gate.StartAtStandby, Subject: id}); err != nil && !a.in.Force {
				return err
			}
			if m.Result = api.ResultFailed; !slices.Contains(r.Restarted, id) {
				r.Restarted = append(r.Restarted, id)
			}
		}

		ran := m.Served != nil || (m.Domain != "" && describe.HasProtector(g))
		returned := ran && g.GetMachine().GetLive() == nil && r.Terms[id] != leftAt(g)
		if a.wanted[id] && returned && (!succeeded(m.Result) || a.in.Force || !a.in.All() || g.GetContact().GetState() != api.GatewayHeard) {
			*m = api.RunMachine{PlanMachine: m.PlanMachine, GroupID: id, Phase: api.MachineDone}
			r.Restarted = slices.DeleteFunc(r.Restarted, func(other string) bool { return other == id })
		}
	}

	return nil
}
