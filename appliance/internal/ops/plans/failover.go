package plans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/target/shell"
)

// FailoverPlan implements admin.Runs.
func (s *Service) FailoverPlan(ctx context.Context, in api.PlanFailoverRequest, report func(api.Progress)) (api.Run, error) {
	_, groups, err := s.viewOne(ctx, in.Plan)
	if err != nil {
		return api.Run{}, err
	}
	var r *runRecord
	_, err = s.store.update(ctx, in.Plan, func(p *plan) (err error) {
		r, err = s.beginFailover(ctx, p, groups, in)
		return err
	})
	if err != nil {
		return api.Run{}, err
	}
	return s.follow(ctx, in.Plan, r.ID, isDone, report)
}

// beginFailover returns the run that serves the request, and starts or reopens it in p if that is needed.
func (s *Service) beginFailover(ctx context.Context, p *plan, groups groupSet, in api.PlanFailoverRequest) (*runRecord, error) {
	r, last := s.newRun(p, api.RunFailover), p.lastRecovery()
	if last != nil && !last.unfinished() && !last.current(groups) {
		last = nil
	}
	own := last != nil && last.Kind == api.RunFailover && last.Node == s.node()
	repeats := own && (pointsText(in.PlanPoints) == "" || pointsText(in.PlanPoints) == last.At)
	switch {
	case repeats && last.unfinished():
		return last, nil
	case own && last.unfinished():
		return nil, api.Advise(busy(last), "%s", api.Steps(api.Step("to follow it", "weir failover --plan "+shell.Word(p.name())), stopAdvice(last)))
	case repeats:
		if err := s.withdrawResults(ctx, last, groups, in.Force); err != nil {
			return nil, err
		}
		if r = last; !r.reopen(p) {
			return r, nil
		}
		r.Fenced = false // a group may have been skipped, or its disks may not have been ready
	case last != nil && !in.Force && (last.State != api.RunWaiting || last.current(groups)):
		return nil, api.Advise(fmt.Errorf("%w: %s %s on node %s may already have started the machines of plan %s", api.ErrConflict, last.Kind, last.ID, last.Node, p.name()),
			"%s", api.Steps(api.Step("to see its report", "weir recovery report "+shell.Word(p.name())+" "+shell.Word(last.ID)),
				"to start them again, make sure that they are off, remove their libvirt domains, and add --force"))
	}
	r.Force, r.SkipCompare, r.Dir = in.Force, in.SkipCompare, cmp.Or(in.Dir, r.Dir)
	if err := cmp.Or(r.skip(in.Skip, groups), s.checkHypervisors(p)); err != nil {
		return nil, err
	}
	if r != last {
		if err := s.choosePoints(ctx, p, r, groups, in.PlanPoints); err != nil {
			return nil, api.Advise(err, "%s", strings.TrimSpace(api.Steps(api.ProblemOf(err).Action, "nothing was fenced; to fail over without that group, add --skip GROUP")))
		}
		s.resumeLostRun(p, r, groups)
	}
	if err := s.checkFailover(ctx, r, groups); err != nil {
		return nil, err
	}
	for _, other := range p.runs {
		if other != r {
			p.requestStop(other, endedBy(r), time.Now())
		}
	}
	p.start(r)
	return r, nil
}

// checkFailover refuses a failover before it ends a drill or fences a group.
func (s *Service) checkFailover(ctx context.Context, r *runRecord, groups groupSet) error {
	in, err := s.failoverRequest(ctx, r, groups)
	if err != nil {
		return err
	}
	if len(in.Groups) == 0 {
		if len(r.Terms) > 0 {
			return nil
		}
		return fmt.Errorf("%w: every group of the plan is skipped", api.ErrInvalid)
	}
	in.DryRun = true
	list, err := s.failovers.FailoverGroups(ctx, in, func(api.Progress) {})
	if i := slices.IndexFunc(list, api.Failover.NeedsForce); i >= 0 && !r.Force {
		return api.Advise(fmt.Errorf("%w: gateway %s is not known to be gone, so the machine of %s may still be running; nothing was fenced", api.ErrConflict, list[i].Gateway, list[i].Name),
			"%s", api.Steps(api.Step("to move the machines without losing writes, run on the gateway", "weir migrate cutover --plan "+shell.Word(r.Plan)), "to fail over anyway, add --force"))
	}
	return err
}

// failoverRequest returns the request that fences the groups whose machines r has yet to start.
func (s *Service) failoverRequest(ctx context.Context, r *runRecord, groups groupSet) (api.FailoverGroupsRequest, error) {
	in := api.FailoverGroupsRequest{Force: r.Force, SkipCompare: r.SkipCompare, Instant: true, Dir: r.Dir, Points: map[string]string{}}
	for _, m := range r.Machines {
		if m.Phase != api.MachinePending || m.Domain != "" {
			continue
		}
		in.Groups = append(in.Groups, m.GroupID)
		if other := groups.replacement(groups[m.GroupID]); other != nil && !r.Force {
			return in, api.Advise(fmt.Errorf("%w: %s was replaced by the new group %s, so the plan has only its outdated data", api.ErrConflict, m.Group, describe.GroupName(other)),
				"set the plan again with the new group; or, to start from the outdated data, add --force")
		}
		if r.At == "" {
			continue
		}
		var err error
		if m.Point.Digest == "" { // it was skipped at first
			err = api.Advise(fmt.Errorf("%w: no point was chosen for it", api.ErrConflict), "add --skip %s; then, to fail it over, run: weir failover %[1]s --at TIME", shell.Word(m.Group))
		} else if groups[m.GroupID] == nil {
			err = missingGroup(m.Group)
		} else {
			_, in.Points[m.GroupID], err = s.findPoint(ctx, m)
		}
		if err != nil {
			return in, fmt.Errorf("group %s: %w", m.Group, err)
		}
	}
	return in, nil
}

// fence fences all groups of a failover and readies their disks. A group for which that fails becomes a failed machine. An error means
// that the step must be repeated.
func (w *worker) fence(ctx context.Context) error {
	r := w.record
	groups, err := w.groups(ctx)
	if err != nil {
		return err
	}
	// After a restart the node does not know yet that the gateway is gone, but a failover that has begun must be finished.
	r.Force = r.Force || slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool {
		g := groups[m.GroupID]
		return m.Phase == api.MachinePending && describe.HasLeft(g) && cmp.Or(g.GetMachine().GetLive().GetNode(), w.node()) == w.node()
	})
	in, failure := w.failoverRequest(ctx, r, groups)
	if failure == nil && len(in.Groups) > 0 {
		_, failure = w.failovers.FailoverGroups(ctx, in, w.report)
		w.report(api.Progress{})
	}
	if ctx.Err() != nil || errors.Is(failure, api.ErrUnavailable) {
		return cmp.Or(failure, ctx.Err())
	}
	list, err := w.failovers.Failovers(ctx)
	if err == nil {
		groups, err = w.groups(ctx)
	}
	if err != nil {
		return err
	}
	r.recordTerms(groups)
	ready := 0
	for _, id := range in.Groups {
		m := machineOf(r, id)
		i := slices.IndexFunc(list, func(f api.Failover) bool { return f.ID == id && f.State == api.FailoverDone })
		if i >= 0 && (r.At == "" || list[i].Point.Digest == m.Point.Digest) {
			m.Point, ready = list[i].Point, ready+1
		} else {
			m.Phase, m.Result, m.Explanation = api.MachineDone, api.ResultFailed, "Its group could not be failed over."
		}
	}
	r.Fenced = true
	if failure != nil {
		p := api.ProblemOf(failure)
		r.Error = clip(strings.TrimSpace(api.Steps(p.Detail, p.Action)))
		if ready == 0 {
			r.end(stop{api.ResultFailed, r.Error}, time.Now())
		}
	}
	return w.store.saveRun(ctx, r)
}
