package planservice

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config/timetable"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/target/shell"
)

// view returns the current plans with their present members, which the caller must not modify, and
// the cluster's groups.
func (s *Service) view(ctx context.Context) ([]*plan, groupSet, error) {
	if err := s.up(); err != nil {
		return nil, nil, err
	}
	all, err := s.store.all(ctx)
	if err != nil {
		return nil, nil, err
	}
	groups, err := s.groups(ctx)
	return s.resolved(all, groups), groups, err
}

// viewOne is view for one plan.
func (s *Service) viewOne(ctx context.Context, name string) (*plan, groupSet, error) {
	all, groups, err := s.view(ctx)
	if err != nil {
		return nil, nil, err
	}
	if p := named(all, name); p != nil {
		return p, groups, nil
	}
	return nil, nil, noPlan(name)
}

func named(all []*plan, name string) *plan {
	if i := slices.IndexFunc(all, func(p *plan) bool { return p.name() == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// Plans implements admin.Plans.
func (s *Service) Plans(ctx context.Context) (list api.PlanList, _ error) {
	all, groups, err := s.view(ctx)
	if err != nil {
		return list, err
	}
	for _, p := range all {
		list.Items = append(list.Items, s.status(p, groups))
	}
	list.Unplanned = groups.unplanned(all, "")
	return list, nil
}

// Plan implements admin.Plans.
func (s *Service) Plan(ctx context.Context, name string) (api.PlanStatus, error) {
	p, groups, err := s.viewOne(ctx, name)
	if err != nil {
		return api.PlanStatus{}, err
	}
	return s.status(p, groups), nil
}

// Summaries describes the plans from this node's own copy, without asking the cluster. Call it only
// after the start.
func (s *Service) Summaries() (out []api.PlanSummary) {
	if s.proc.Role != api.RoleProvider {
		return nil
	}
	all, _ := s.store.cached() // every other call reports a record that cannot be decoded
	groups := groupsOf(s.cluster.CachedStatus())
	for _, p := range s.resolved(all, groups) {
		out = append(out, s.summary(p, groups))
	}
	return out
}

// summary adds the problems of the moment to the stored state of a plan.
func (s *Service) summary(p *plan, groups groupSet) api.PlanSummary {
	now := s.proc.Clock.Now()
	out := p.summary(now)
	for i, g := range out.Groups {
		out.Groups[i].Host = describe.HomeGateway(groups[g.ID])
	}

	if out.Active != nil {
		active := *out.Active
		_, failure := s.workers.state(active.ID)
		active.Obstacle = obstacleOf(active, failure, s.cluster.CachedStatus())
		out.Active = &active
	}

	if p.Temporary { // its move reports the problems, and no alert may outlive it
		out.Readiness.Problems = nil
		return out
	}

	out.CheckProblems = len(out.Readiness.Problems)
	current := p.currentProblems(s.cluster.CachedStatus(), groups, now)
	if out.CheckProblems == 0 {
		out.Readiness.Cause = current.Cause
	}

	out.Readiness.Problems = slices.Concat(out.Readiness.Problems, current.Problems)
	return out
}

func (s *Service) status(p *plan, groups groupSet) api.PlanStatus {
	now := s.proc.Clock.Now()
	out := api.PlanStatus{
		PlanSummary: s.summary(p, groups),
		Plan:        p.Plan,
		Source:      p.Source,
		Changed:     p.Changed,
		Loss:        api.Loss{Known: true},
	}

	for id := range p.memberIDs() {
		var loss api.Loss
		if g := groups[id]; g != nil {
			loss = describe.Loss(describe.Group(g, now))
		}
		out.Loss.Known, out.Loss.Seconds = out.Loss.Known && loss.Known, max(out.Loss.Seconds, loss.Seconds)
		if !loss.AsOf.IsZero() && (out.Loss.AsOf.IsZero() || loss.AsOf.Before(out.Loss.AsOf)) {
			out.Loss.AsOf = loss.AsOf
		}
	}

	return out
}

func (p *plan) summary(now time.Time) api.PlanSummary {
	drill, passed := p.lastDrill(), p.lastPassed()
	out := api.PlanSummary{
		Name:       p.name(),
		Node:       p.Node,
		Readiness:  p.Readiness,
		Excluded:   slices.Sorted(maps.Values(p.ExcludedIDs)),
		Active:     summaryOf(p.newest((*runRecord).unfinished)),
		LastDrill:  summaryOf(drill),
		LastPassed: summaryOf(passed),
	}

	if checked := p.Readiness.Checked; now.Sub(checked) > checkStale {
		out.Readiness.AddProblem(fmt.Sprintf("Node %s has not checked the plan since %s", p.Node, api.TimeText(checked)),
			"If that node is gone, set the plan again on another node.")
	}

	if times, ok := p.drillTimes(); ok {
		out.NextDrill = times.Next(p.DrillsSince)
	}

	for _, m := range p.Plan.Machines {
		g := api.PlanGroup{Name: m.Group, ID: p.GroupIDs[m.Group], Serve: m.Serve}
		g.Unchecked = slices.Contains(p.unchecked, g.ID)
		if r := p.newest(func(r *runRecord) bool { return isDrillWithResult(r) && machineOf(r, g.ID) != nil }); r != nil {
			g.LastDrill, g.Drilled = cmp.Or(machineOf(r, g.ID).Result, api.ResultSkipped), r.Started
		}

		for _, r := range slices.Backward(p.runs) {
			if m := machineOf(r, g.ID); r.Kind == api.RunFailover && m != nil && (m.Result != api.ResultSkipped || g.LastFailover == "") {
				g.LastFailover = m.Result
			}
		}

		if m := machineOf(passed, g.ID); m != nil {
			g.Passed = m.Point
		}

		out.Groups = append(out.Groups, g)
	}

	return out
}

func (p *plan) drillTimes() (timetable.Times, bool) {
	if p.Plan.Drill == nil {
		return timetable.Times{}, false
	}
	times, err := timetable.Parse(*p.Plan.Drill)
	return times, err == nil
}

func summaryOf(r *runRecord) *api.RunSummary {
	if r == nil {
		return nil
	}
	summary := r.RunSummary
	return &summary
}

// machineOf returns the machine of a group in r, or nil. r may be nil.
func machineOf(r *runRecord, groupID string) *api.RunMachine {
	if r == nil {
		return nil
	}
	if i := slices.IndexFunc(r.Machines, func(m api.RunMachine) bool { return m.GroupID == groupID }); i >= 0 {
		return &r.Machines[i]
	}
	return nil
}

// SetPlan implements admin.Plans.
func (s *Service) SetPlan(ctx context.Context, name string, in api.PlanSet) (api.PlanStatus, error) {
	return s.setPlan(ctx, name, in, false)
}

func (s *Service) setPlan(ctx context.Context, name string, in api.PlanSet, temporary bool) (api.PlanStatus, error) {
	s.setting.Lock()
	defer s.setting.Unlock()

	all, groups, err := s.view(ctx)
	if err != nil {
		return api.PlanStatus{}, err
	}
	if in.Source == "" && in.Plan != nil {
		in.Source = recoveryplan.Format(*in.Plan)
	}

	next, err := s.parse(name, in.Source, all, groups)
	if err != nil {
		return api.PlanStatus{}, err
	}

	next.Temporary = temporary
	next.Basis = s.basis(ctx, &next, groups, nicCache{})
	if next.Readiness, err = s.checkReadiness(ctx, &next, groups); err != nil {
		return api.PlanStatus{}, err
	}

	now := s.proc.Clock.Now()
	p, err := s.store.replace(ctx, name, func(p *plan, docs meta.Plans) (*plan, error) {
		if p == nil && len(docs.Keys(meta.PlanKeyPrefix)) >= plansMax {
			return nil, fmt.Errorf("%w: the cluster already has %d recovery plans, which is the limit", api.ErrConflict, plansMax)
		}
		p = cmp.Or(p, &plan{})
		next.Changed, next.DrillsSince, next.Starts, next.Stops = now, now, p.Starts, p.Stops
		if next.Plan.Drill != nil && reflect.DeepEqual(next.Plan.Drill, p.Plan.Drill) {
			next.DrillsSince = p.DrillsSince // an edit must not hide an overdue drill
		}
		p.planRecord = next
		return p, nil
	})
	if err != nil {
		return api.PlanStatus{}, err
	}

	s.proc.Event("info", "plan.set", fmt.Sprintf("recovery plan %s is set, and is %s", name, s.summary(p, groups).Readiness.Text()))
	return s.status(p, groups), nil
}

// parse reads a plan file for this node.
func (s *Service) parse(name, source string, all []*plan, groups groupSet) (planRecord, error) {
	earlier, claimed := cmp.Or(named(all, name), &plan{}), claimsOf(all)
	ids := groups.aliases(earlier.GroupIDs)
	for group, id := range earlier.GroupIDs { // the file stays valid after a machine was retired and purged
		if slices.Contains(earlier.retired, id) {
			ids[group] = cmp.Or(ids[group], id)
		}
	}

	for group, id := range earlier.ExcludedIDs {
		ids[group] = cmp.Or(ids[group], id)
	}

	site := recoveryplan.Site{
		Groups:      slices.Sorted(maps.Keys(ids)),
		IDs:         ids,
		Planned:     map[string]string{},
		Others:      claimed.others,
		Hypervisors: slices.Sorted(maps.Keys(s.proc.Config.Hypervisors)),
		Hooks:       slices.Sorted(maps.Keys(s.proc.Config.CheckHooks)),
	}

	site.Protected = map[string]bool{}
	for group, id := range ids {
		site.Protected[group] = groups[id].GetMachine().GetKind() != ""
		site.Planned[group] = claimed.named[id]
	}

	for _, g := range groups {
		site.Hosts = append(site.Hosts, describe.HomeGateway(g))
	}

	slices.Sort(site.Hosts)
	site.Hosts = slices.Compact(site.Hosts)
	parsed, err := recoveryplan.Parse([]byte(source), site)
	if err == nil && parsed.Name != name {
		err = fmt.Errorf("the file is that of plan %s, not %s", parsed.Name, name)
	}

	if err != nil {
		outcome := "no plan was stored"
		if named(all, name) != nil {
			outcome = "the earlier plan " + name + " stays in force"
		}
		return planRecord{}, api.At("source", api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "%s; correct the file and set it again", outcome))
	}

	record := planRecord{
		Plan:        parsed,
		Source:      source,
		Node:        s.node(),
		GroupIDs:    map[string]string{},
		ExcludedIDs: map[string]string{},
	}

	for _, m := range parsed.Machines {
		record.GroupIDs[m.Group] = ids[m.Group]
	}

	for _, group := range parsed.Exclude {
		record.ExcludedIDs[group] = ids[group]
	}

	p := &plan{planRecord: record, runs: earlier.runs}
	s.resolve(p, claimsOf(append(without(all, name), p)), groups)
	return p.planRecord, nil
}

// DeletePlan implements admin.Plans.
func (s *Service) DeletePlan(ctx context.Context, name string, force bool) error {
	if err := s.up(); err != nil {
		return err
	}

	_, err := s.store.replace(ctx, name, func(p *plan, _ meta.Plans) (*plan, error) {
		if p == nil {
			return nil, noPlan(name)
		}
		if r := p.newest((*runRecord).unfinished); r != nil && !force {
			return nil, api.Advise(busy(r), "%s", api.Steps(stopAdvice(r),
				api.Step("to delete the plan and leave the run's machines and clones behind", "weir recovery delete "+shell.Word(name)+" --force")))
		}
		return nil, nil
	})
	if err != nil {
		return err
	}

	s.proc.Event("info", "plan.deleted", "recovery plan "+name+" is deleted with its reports")
	s.tidy(ctx)
	return nil
}
