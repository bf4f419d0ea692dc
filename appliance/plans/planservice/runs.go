package planservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// newRun returns a run of the plan at this node. Its machines have no points yet.
func (s *Service) newRun(p *plan, kind string) *runRecord {
	r := &runRecord{Run: api.Run{
		Networks:     p.Plan.Networks,
		SameNetworks: p.Plan.SameNetworks,
		RunSummary: api.RunSummary{
			Plan:             p.name(),
			Kind:             kind,
			Node:             s.node(),
			State:            api.RunRunning,
			Started:          time.Now(),
			ObjectiveSeconds: p.Plan.ObjectiveSeconds,
		},
	}}

	id := ident.NewUUID()
	r.ID = fmt.Sprintf("%x", id[len(id)-4:])
	r.addMembers(p)
	return r
}

// addMembers adds the machines of the plan that r lacks.
func (r *runRecord) addMembers(p *plan) {
	for _, m := range p.members() {
		id := p.GroupIDs[m.Group]
		if machineOf(r, id) != nil {
			continue
		}
		if slices.ContainsFunc(r.Machines, func(other api.RunMachine) bool { return other.Group == m.Group }) {
			m.Group = id // it has taken the name of an earlier machine
		}
		r.Machines = append(r.Machines, api.RunMachine{PlanMachine: m, GroupID: id, Phase: api.MachinePending})
	}
}

// pending yields the machines that r has not begun to start.
func (r *runRecord) pending() iter.Seq[*api.RunMachine] {
	return func(yield func(*api.RunMachine) bool) {
		for i := range r.Machines {
			if m := &r.Machines[i]; m.Phase == api.MachinePending && !yield(m) {
				return
			}
		}
	}
}

// hasWork reports whether a machine of r has no result yet.
func (r *runRecord) hasWork() bool {
	return slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return m.Result == "" })
}

// The explanations of machines that a request leaves out.
const (
	notSelected   = "It was not selected."
	skippedByFlag = "It was left out with --skip."
)

func leaveOut(m *api.RunMachine, why string) {
	m.Phase, m.Result, m.Explanation = api.MachineDone, api.ResultSkipped, why
}

// block fails a machine that cannot proceed, and returns the cause with the machine's name.
func block(m *api.RunMachine, cause error) error {
	m.Phase, m.Result = api.MachineDone, api.ResultFailed
	m.Explanation = refusalOf(cause).after("It cannot be started")
	return fmt.Errorf("group %s: %w", m.Group, cause)
}

// choosePoints gives the pending machines of r the points that in selects, unless r has already
// fenced them. It blocks a machine that has no such point, and returns the first such cause as
// obstacle.
func (s *Service) choosePoints(ctx context.Context, p *plan, r *runRecord, groups groupSet, in api.PlanPoints, preview bool) (obstacle, _ error) {
	passed := p.lastPassed()
	switch {
	case in.Drilled && (in.At != "" || !in.Time.IsZero()):
		return nil, fmt.Errorf("%w: ask either for the drilled points or for a time", api.ErrInvalid)
	case in.Drilled && passed == nil:
		return nil, fmt.Errorf("%w: no drill of plan %s has passed", api.ErrNotFound, p.name())
	}

	machines := slices.Collect(r.pending())
	errs := make([]error, len(machines))
	daemon.InParallel(len(errs), func(i int) {
		m := machines[i]
		switch g, drilled := groups[m.GroupID], machineOf(passed, m.GroupID); {
		case m.Point.Digest != "" && (m.Domain != "" || r.Terms[m.GroupID] == leftAt(g)):
		case g == nil:
			errs[i] = missingGroup(m.Group)
		case in.Drilled && (drilled == nil || drilled.Point.Digest == ""):
			errs[i] = fmt.Errorf("%w: it was not part of drill %s", api.ErrNotFound, passed.ID)
		case in.Drilled:
			m.Point = drilled.Point
		default:
			m.Point, errs[i] = s.choosePoint(ctx, g, in, preview)
		}
	})

	for i, err := range errs {
		if errors.Is(err, api.ErrNotFound) {
			obstacle = cmp.Or(obstacle, block(machines[i], err))
		} else if err != nil {
			return nil, fmt.Errorf("group %s: %w", machines[i].Group, err)
		}
	}

	return obstacle, nil
}

// pointsText returns the value of api.Run.At for a request.
func pointsText(in api.PlanPoints) string {
	switch {
	case in.Drilled:
		return "the last passed drill"
	case in.At == "" && !in.Time.IsZero():
		return in.Time.Format(time.RFC3339)
	}
	return clip(in.At)
}

// skip leaves out the machines of the named groups, unless they have succeeded.
func (r *runRecord) skip(names []string, groups groupSet) error {
	ids := groups.aliases(nil)
	for _, name := range names {
		i := slices.IndexFunc(r.Machines, func(m api.RunMachine) bool { return m.Group == name || m.GroupID == ids[name] })
		if i < 0 {
			return notInPlan(name, r.Plan)
		}
		if m := &r.Machines[i]; !succeeded(m.Result) {
			leaveOut(m, skippedByFlag)
		}
	}
	return nil
}

func succeeded(result string) bool {
	return result == api.ResultPassed || result == api.ResultStarted || result == api.ResultDefined
}

// reopenOnly prepares a finished failover or move for another attempt at those of the groups with
// the IDs whose machines have not succeeded, with the plan as it is now.
func (r *runRecord) reopenOnly(p *plan, ids map[string]bool) {
	if !slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return ids[m.GroupID] && !succeeded(m.Result) }) {
		return
	}

	r.State, r.Result, r.Error, r.Ended = api.RunRunning, "", "", time.Time{}
	r.Networks, r.SameNetworks = p.Plan.Networks, p.Plan.SameNetworks

	for i := range r.Machines {
		m := &r.Machines[i]
		if !ids[m.GroupID] || m.Phase != api.MachineDone || succeeded(m.Result) {
			continue
		}
		m.Phase, m.Result, m.Explanation = api.MachinePending, "", ""
		if now, ok := p.entry(m.GroupID); ok {
			if now.Group = m.Group; m.Domain != "" {
				now.Hypervisor = m.Hypervisor // it may be running there
			}
			m.PlanMachine = now
		}
	}

	slices.SortStableFunc(r.Machines, func(a, b api.RunMachine) int { return a.Step - b.Step })
}

// entry returns the plan's machine whose group has the ID.
func (p *plan) entry(id string) (api.PlanMachine, bool) {
	if i := slices.IndexFunc(p.Plan.Machines, func(m api.PlanMachine) bool { return p.GroupIDs[m.Group] == id }); i >= 0 {
		return p.Plan.Machines[i], true
	}
	return api.PlanMachine{}, false
}

// holder returns the failover or move by which the group with the ID has left its gateway, or nil.
func (p *plan) holder(groups groupSet, id string) *runRecord {
	g := groups[id]
	return p.newest(func(r *runRecord) bool {
		if m := machineOf(r, id); m != nil && r.Kind == api.RunMove {
			return r.hasMoved(*m, g)
		}
		return r.Terms[id] != 0 && r.Terms[id] == leftAt(g)
	})
}

// current reports whether the failover or move r is the one by which its groups have left their
// gateways. r may be nil.
func (r *runRecord) current(groups groupSet) bool {
	if r == nil {
		return false
	}
	for id, term := range r.Terms {
		if g := groups[id]; g != nil && leftAt(g) == term {
			return true
		}
	}
	return false
}

// recordTerms notes the session terms of the groups that the failover r has fenced.
func (r *runRecord) recordTerms(groups groupSet) {
	earlier := r.Terms
	r.Terms = map[string]uint64{}
	for _, m := range r.Machines {
		g := groups[m.GroupID]
		// A machine with which a failover has already finished may have left by another run.
		if isAway(g, r.Node) && (m.Result == "" || earlier[m.GroupID] == leftAt(g)) {
			r.Terms[m.GroupID] = leftAt(g)
		}
	}
}

func busy(r *runRecord) error {
	return fmt.Errorf("%w: %s %s of plan %s has not finished on node %s; it is %s", api.ErrConflict, r.Kind, r.ID, r.Plan, r.Node, r.State)
}

func stopAdvice(r *runRecord) string {
	if r.Kind == api.RunDrill {
		return api.Step("to end the drill", "weir recovery stop "+shell.Word(r.Plan))
	}
	return api.Step("to end it and leave its machines as they are, run on a provider node", "weir recovery stop "+shell.Word(r.Plan)+" --force")
}

// follow reports the progress of a run, and returns it once until is true. It gives up if the
// clean-up of a drill fails.
func (s *Service) follow(ctx context.Context, name, id string, until func(*runRecord) bool, report func(api.Progress)) (api.Run, error) {
	s.wakeUp()

	for {
		version := s.cluster.LocalPlans().Version()
		all, err := s.store.cached()
		if err != nil {
			return api.Run{}, err
		}

		p := named(all, name)
		if p == nil || p.run(id) == nil {
			return api.Run{}, noPlan(name)
		}

		r := p.run(id)
		step, failure := s.workers.state(id)
		if until(r) {
			return r.Run, nil
		}

		if r.State == api.RunCleaning && failure != nil {
			return api.Run{}, api.Advise(fmt.Errorf("drill %s has the result %q, but could not be cleaned up: %w", id, r.Result, failure),
				"%s", api.Step("the node keeps trying; to see the report", "weir recovery report "+shell.Word(name)))
		}

		progress := r.Progress()
		if step.What != "" {
			progress = step
		}

		if obstacle := obstacleOf(r.RunSummary, failure, s.cluster.CachedStatus()); obstacle != "" {
			progress.Waiting = obstacle
		} else if r.Node != s.node() {
			progress.Waiting = "node " + r.Node
		}

		report(progress)
		wait, cancel := context.WithTimeout(ctx, daemon.ProgressInterval)
		_, err = s.cluster.AwaitPlans(wait, version+1)
		timedOut := wait.Err() != nil
		cancel()

		if ctx.Err() != nil {
			return api.Run{}, apierr.Timeout(ctx, fmt.Sprintf("%s %s continues on node %s", r.Kind, id, r.Node))
		}
		if err != nil && !timedOut {
			return api.Run{}, err
		}
	}
}

func isDone(r *runRecord) bool { return r.State == api.RunDone }

// StopRun implements admin.Runs.
func (s *Service) StopRun(ctx context.Context, name string, force bool, report func(api.Progress)) (api.Run, error) {
	if err := s.up(); err != nil {
		return api.Run{}, err
	}

	var r *runRecord
	_, err := s.store.update(ctx, name, func(p *plan) error {
		switch r = p.newest((*runRecord).unfinished); {
		case r == nil:
			return fmt.Errorf("%w: plan %s has no unfinished run", api.ErrConflict, name)
		case r.Kind != api.RunDrill && !force:
			return api.Advise(busy(r), "%s", stopAdvice(r))
		}
		p.requestStop(r, stop{api.ResultCancelled, "It was stopped on request."}, time.Now())
		return nil
	})
	if err != nil {
		return api.Run{}, err
	}
	return s.follow(ctx, name, r.ID, isDone, report)
}

// Runs implements admin.Runs.
func (s *Service) Runs(ctx context.Context, name string) (out []api.Run, _ error) {
	if err := s.up(); err != nil {
		return nil, err
	}

	all, err := s.store.all(ctx)
	if err != nil {
		return nil, err
	}

	p := named(all, name)
	if p == nil {
		return nil, noPlan(name)
	}

	for _, r := range p.runs {
		out = append(out, r.Run)
	}

	return out, nil
}

// Run implements admin.Runs.
func (s *Service) Run(ctx context.Context, name, id string) (api.Run, error) {
	runs, err := s.Runs(ctx, name)
	if err != nil {
		return api.Run{}, err
	}
	if i := slices.IndexFunc(runs, func(r api.Run) bool { return r.ID == id || id == "latest" }); i >= 0 {
		return runs[i], nil
	}
	if len(runs) == 0 {
		return api.Run{}, api.Advise(fmt.Errorf("%w: plan %s has not been run yet", api.ErrNotFound, name), "%s", api.Step("to run a drill", "weir drill "+shell.Word(name)))
	}
	return api.Run{}, api.Advise(fmt.Errorf("%w: run %q of plan %s", api.ErrNotFound, id, name), "%s", api.Step("to list its runs", "weir recovery show "+shell.Word(name)))
}
