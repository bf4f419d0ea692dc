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
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/target/shell"
)

// FailoverPlan implements admin.Runs.
func (s *Service) FailoverPlan(ctx context.Context, in api.PlanFailoverRequest, report func(api.Progress)) (api.Run, error) {
	if err := s.assembleForFailover(ctx, in, report); err != nil {
		return api.Run{}, err
	}

	for {
		_, groups, err := s.viewOne(ctx, in.Plan)
		if err != nil {
			return api.Run{}, err
		}

		var a *attempt
		_, err = s.updatePlan(ctx, in.Plan, groups, func(p *plan) (err error) {
			if a, err = s.prepareFailover(ctx, p, groups, in, false); err != nil || a.joins {
				return err
			}
			return a.begin()
		})
		if err != nil {
			return api.Run{}, err
		}
		if !a.joins {
			_ = noreturn.Pass(ctx) // the run is stored, and continues even if the caller has just gone
		}

		run, err := s.follow(ctx, in.Plan, a.run.ID, isDone, report)
		if err != nil || !a.joins || run.Result == api.ResultCancelled || !a.wantsMore() {
			return run, err
		}
	}
}

// assembleForFailover has the points of the wanted machines assembled, before the plan is changed.
func (s *Service) assembleForFailover(ctx context.Context, in api.PlanFailoverRequest, report func(api.Progress)) error {
	if in.Time.IsZero() {
		return nil
	}

	p, groups, err := s.viewOne(ctx, in.Plan)
	if err != nil {
		return err
	}

	a := &attempt{Service: s, plan: p, groups: groups, in: in}
	if err := a.readNames(); err != nil {
		return err
	}
	return s.assemblePoints(ctx, groups, a.wanted, in.Time, report)
}

// begin starts or reopens the run in the plan, unless there is nothing to do. A refusal ends no
// drill and fences no group.
func (a *attempt) begin() error {
	r := a.run
	switch {
	case r.hasWork():
	case a.obstacle != nil:
		return api.Advise(a.obstacle, "%s", strings.TrimSpace(api.Steps(api.ProblemOf(a.obstacle).Action, "nothing was fenced")))
	case succeeded(r.Result):
		return nil
	default: // the machines that had failed are left out, so the run gets a new result
		r.State, r.Result, r.Error, r.Ended = api.RunRunning, "", "", time.Time{}
	}

	if err := a.checkForce(); err != nil {
		return err
	}

	for _, other := range a.plan.runs {
		if other != r {
			a.plan.requestStop(other, endedBy(r), time.Now())
		}
	}

	a.plan.start(r)
	return nil
}

// failoverRequest returns the request that fences the groups whose machines r has yet to start. It
// blocks the machines that have no usable point, and returns the first cause. After
// api.ErrUnavailable, the request is not valid.
func (s *Service) failoverRequest(ctx context.Context, r *runRecord, groups groupSet) (in api.FailoverGroupsRequest, obstacle error) {
	in = api.FailoverGroupsRequest{
		Force:       r.Force,
		SkipCompare: r.SkipCompare,
		Instant:     true,
		Dir:         r.Dir,
		Points:      map[string]string{},
	}

	for m := range r.pending() {
		var err error
		switch other := groups.replacement(groups[m.GroupID]); {
		case m.Domain != "":
			continue
		case groups[m.GroupID] == nil:
			err = missingGroup(m.Group)
		case other != nil && !r.Force:
			err = api.Advise(fmt.Errorf("%w: %s was replaced by the new group %s, so the plan has only its outdated data", api.ErrConflict, m.Group, describe.GroupName(other)),
				"set the plan again with the new group; or, to start from the outdated data, add --force")
		case r.At == "":
		case m.Point.Digest == "": // it was left out at first, and the newest point may be the damaged one
			err = api.Advise(fmt.Errorf("%w: no point was chosen for it", api.ErrConflict),
				"select it with --machine %s, and add --at TIME unless its newest point is good", shell.Word(describe.GroupName(groups[m.GroupID])))
		default:
			_, in.Points[m.GroupID], err = s.findPoint(ctx, *m)
		}

		switch {
		case errors.Is(err, api.ErrUnavailable):
			return in, err
		case err != nil:
			obstacle = cmp.Or(obstacle, block(m, err))
		default:
			in.Groups = append(in.Groups, m.GroupID)
		}
	}

	return limitedTo(in, in.Groups), obstacle
}

// limitedTo returns the request for only the groups with the IDs.
func limitedTo(in api.FailoverGroupsRequest, ids []string) api.FailoverGroupsRequest {
	in.Groups, in.Points = ids, maps.Clone(in.Points)
	maps.DeleteFunc(in.Points, func(id, _ string) bool { return !slices.Contains(ids, id) })
	return in
}

// failOver fences the groups together. If one of them makes the request fail before the fence, it
// fails them over one by one, unless a gateway has returned.
func (w *worker) failOver(ctx context.Context, in api.FailoverGroupsRequest) error {
	defer w.report(api.Progress{})
	_, failure := w.fenceGroups(ctx, w.record, in, w.report)
	if failure == nil || len(in.Groups) == 1 || errors.Is(failure, api.ErrUnavailable) {
		return failure
	}

	groups, err := w.groups(ctx)
	left := slices.DeleteFunc(slices.Clone(in.Groups), func(id string) bool { return isAway(groups[id], w.node()) })
	if err != nil || len(left) == 0 || !in.Force && slices.ContainsFunc(left, func(id string) bool { return !isGone(groups[id]) }) {
		return failure
	}

	var errs []error
	for _, id := range in.Groups {
		_, err := w.fenceGroups(ctx, w.record, limitedTo(in, []string{id}), w.report)
		errs = append(errs, err)
	}

	return errors.Join(errs...)
}

// fence fences all groups of a failover and readies their disks. A group for which that fails
// becomes a failed machine. An error means that the step must be repeated.
func (w *worker) fence(ctx context.Context) error {
	r := w.record
	groups, err := w.groups(ctx)
	if err != nil {
		return err
	}

	// After a restart the node does not know yet that the gateway is gone, but a failover that has
	// begun must be finished.
	r.Force = r.Force || slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool {
		g := groups[m.GroupID]
		return m.Phase == api.MachinePending && describe.HasLeft(g) && cmp.Or(g.GetMachine().GetLive().GetNode(), w.node()) == w.node()
	})

	in, failure := w.failoverRequest(ctx, r, groups)
	if !errors.Is(failure, api.ErrUnavailable) && len(in.Groups) > 0 {
		failure = w.failOver(ctx, in)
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

	for _, id := range in.Groups {
		m := machineOf(r, id)
		i := slices.IndexFunc(list, func(f api.Failover) bool { return f.ID == id && f.State == api.FailoverDone })
		if g := groups[id]; m.Serve && describe.Served(g) && (r.At == "" || startedFrom(g, *m)) {
			m.Point = describe.Place(g.GetMachine().GetLive()).Point
		} else if i >= 0 && (r.At == "" || list[i].Point.Digest == m.Point.Digest) {
			m.Point = list[i].Point
		} else {
			m.Phase, m.Result, m.Explanation = api.MachineDone, api.ResultFailed, "Its group could not be failed over."
		}
	}

	r.Fenced = true
	if failure != nil {
		p := api.ProblemOf(failure)
		r.Error = clip(strings.TrimSpace(api.Steps(p.Detail, p.Action)))
		if !r.hasWork() {
			r.end(stop{api.ResultFailed, r.Error}, time.Now())
		}
	}

	return w.store.saveRun(ctx, r)
}
