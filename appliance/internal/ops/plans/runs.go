package plans

import (
	"context"
	"fmt"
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
	r := &runRecord{Run: api.Run{Networks: p.Plan.Networks, RunSummary: api.RunSummary{Plan: p.name(), Kind: kind, Node: s.node(),
		State: api.RunRunning, Started: time.Now(), ObjectiveSeconds: p.Plan.ObjectiveSeconds}}}
	id := ident.NewUUID()
	r.ID = fmt.Sprintf("%x", id[len(id)-4:])
	for _, m := range p.Plan.Machines {
		r.Machines = append(r.Machines, api.RunMachine{PlanMachine: m, GroupID: p.GroupIDs[m.Group], Phase: api.MachinePending})
	}
	return r
}

// choosePoints gives each machine of r that is not skipped the point that in selects.
func (s *Service) choosePoints(ctx context.Context, p *plan, r *runRecord, groups groupSet, in api.PlanPoints) error {
	passed := p.lastPassed()
	switch {
	case in.Drilled && (in.At != "" || !in.Time.IsZero()):
		return fmt.Errorf("%w: ask either for the drilled points or for a time", api.ErrInvalid)
	case in.Drilled && passed == nil:
		return fmt.Errorf("%w: no drill of plan %s has passed", api.ErrNotFound, p.name())
	}
	r.At = pointsText(in)
	errs := make([]error, len(r.Machines))
	daemon.InParallel(len(errs), func(i int) {
		m := &r.Machines[i]
		switch g, drilled := groups[m.GroupID], machineOf(passed, m.GroupID); {
		case m.Result == api.ResultSkipped:
		case g == nil:
			errs[i] = missingGroup(m.Group)
		case in.Drilled && drilled == nil:
			errs[i] = fmt.Errorf("%w: it was not part of drill %s", api.ErrNotFound, passed.ID)
		case in.Drilled:
			m.Point = drilled.Point
		default:
			m.Point, errs[i] = s.choosePoint(ctx, g, in)
		}
	})
	for i, err := range errs {
		if err != nil {
			return fmt.Errorf("group %s: %w", r.Machines[i].Group, err)
		}
	}
	return nil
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
			return api.Advise(fmt.Errorf("%w: group %q in plan %s", api.ErrNotFound, name, r.Plan), "give the machine's name, or the group as the plan names it")
		}
		if m := &r.Machines[i]; !succeeded(m.Result) {
			m.Phase, m.Result, m.Explanation = api.MachineDone, api.ResultSkipped, "It was left out with --skip."
		}
	}
	return nil
}

func succeeded(result string) bool { return result == api.ResultPassed || result == api.ResultStarted }

// reopen prepares a finished failover or move for another attempt at the machines that have not succeeded, with the plan as it is now.
// It reports false if there is nothing left to do.
func (r *runRecord) reopen(p *plan) bool {
	if !slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return !succeeded(m.Result) }) {
		return false
	}
	r.State, r.Result, r.Error, r.Ended, r.Networks = api.RunRunning, "", "", time.Time{}, p.Plan.Networks
	for i := range r.Machines {
		m := &r.Machines[i]
		if m.Phase != api.MachineDone || succeeded(m.Result) {
			continue
		}
		m.Phase, m.Result, m.Explanation = api.MachinePending, "", ""
		if j := slices.IndexFunc(p.Plan.Machines, func(now api.PlanMachine) bool { return p.GroupIDs[now.Group] == m.GroupID }); j >= 0 {
			now := p.Plan.Machines[j]
			if now.Group, now.Step = m.Group, m.Step; m.Domain != "" {
				now.Hypervisor = m.Hypervisor // it may be running there
			}
			m.PlanMachine = now
		}
	}
	return true
}

// current reports whether the failover or move r is the one by which its groups have left their gateways. r may be nil.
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

// recordTerms notes the session terms of the groups that have left their gateways.
func (r *runRecord) recordTerms(groups groupSet) {
	r.Terms = map[string]uint64{}
	for _, m := range r.Machines {
		if g := groups[m.GroupID]; isAway(g, r.Node) {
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

// follow reports the progress of a run, and returns it once until is true. It gives up if the clean-up of a drill fails.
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
		if failure != nil {
			progress.Waiting = failure.Error()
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
