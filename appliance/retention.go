package appliance

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// policies reads and sets what the cluster keeps of a group: retention, quota, lock. The cluster has all its state.
type policies struct {
	proc    *process
	cluster *cluster
	groups  *groupSet
}

// newPolicies returns the service for retention, quotas and locks.
func newPolicies(p *process, c *cluster, groups *groupSet) *policies {
	return &policies{proc: p, cluster: c, groups: groups}
}

// Retention implements admin.Retention.
func (s *policies) Retention(ctx context.Context, group string) (api.RetentionPlan, error) {
	return s.withGroup(ctx, group, func(ctx context.Context, id ident.GroupID, name string) (api.RetentionPlan, error) {
		return s.retentionPlan(ctx, id, name, nil)
	})
}

// SetRetention implements admin.Retention.
func (s *policies) SetRetention(ctx context.Context, group string, in api.RetentionSet) (api.RetentionPlan, error) {
	r := in.Retention
	if r.Last == 0 && r != (api.Retention{}) {
		return api.RetentionPlan{}, api.Advise(fmt.Errorf("%w: a rule with minutes, hours, days, weeks, months or years keeps the last point at least", api.ErrInvalid),
			"give --keep-last 1 or more")
	}
	return s.withGroup(ctx, group, func(ctx context.Context, id ident.GroupID, name string) (api.RetentionPlan, error) {
		rule := &rpc.RetentionRule{Last: r.Last, Minutely: r.Minutely, Hourly: r.Hourly, Daily: r.Daily, Weekly: r.Weekly, Monthly: r.Monthly, Yearly: r.Yearly}
		plan, err := s.retentionPlan(ctx, id, name, rule)
		if err == nil && plan.Retention != r { // it would keep less than was asked for
			return api.RetentionPlan{}, clusterError(fmt.Errorf("%w: the leader knows no minutes in a rule", rpc.ErrTooOld))
		}
		if err != nil || in.DryRun {
			return plan, err
		}
		if _, err := rpc.NewPointsClient(s.cluster.client).SetRule(ctx, &rpc.SetRuleRequest{Group: id.UUID[:], Rule: rule}); err != nil {
			return plan, clusterError(err)
		}
		s.proc.eventsOf(name)("info", "retention.set", fmt.Sprintf("group %s keeps %+v; %d points go", name, r, len(plan.Drops)+plan.Unlisted))
		return plan, nil
	})
}

func (s *policies) withGroup(ctx context.Context, group string, do func(context.Context, ident.GroupID, string) (api.RetentionPlan, error)) (api.RetentionPlan, error) {
	if _, err := s.cluster.up(); err != nil {
		return api.RetentionPlan{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, name, err := s.groups.id(ctx, group)
	if err != nil {
		return api.RetentionPlan{}, err
	}
	return do(ctx, id, name)
}

// retentionPlan tells the rule of a group, or another one, and what it drops.
func (s *policies) retentionPlan(ctx context.Context, id ident.GroupID, name string, instead *rpc.RetentionRule) (api.RetentionPlan, error) {
	r, err := rpc.NewPointsClient(s.cluster.client).Rule(ctx, &rpc.RuleRequest{Group: id.UUID[:], Instead: instead})
	if err != nil {
		return api.RetentionPlan{}, clusterError(err)
	}
	rule := r.GetRule()
	out := api.RetentionPlan{Group: name, Retention: api.Retention{Last: rule.GetLast(), Minutely: rule.GetMinutely(), Hourly: rule.GetHourly(), Daily: rule.GetDaily(),
		Weekly: rule.GetWeekly(), Monthly: rule.GetMonthly(), Yearly: rule.GetYearly()}}
	numbers := r.GetDrops()[:min(len(r.GetDrops()), dropsMax)]
	all := len(r.GetDrops()) + int(r.GetUnlisted())
	out.Unlisted = all - len(numbers)
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout/2)
	defer cancel()
	if out.Drops, err = s.describeDrops(ctx, id, name, numbers); err != nil { // a rule that helps a busy provider must not wait for it
		s.proc.log.Warn("the points that a retention rule drops are not listed", "err", err)
		out.Unlisted = all - len(out.Drops)
	}
	return out, nil
}

// dropsMax is how many of the points that a rule drops are described.
const dropsMax = 1000

// describeDrops describes the points of which the numbers, ascending, are given: those that are still there, oldest first.
func (s *policies) describeDrops(ctx context.Context, id ident.GroupID, name string, numbers []uint64) ([]api.Snapshot, error) {
	var out []api.Snapshot
	defer func() { slices.Reverse(out) }()
	for len(numbers) > 0 {
		page, err := pointsBefore(ctx, s.cluster.calls, id, numbers[len(numbers)-1]+1, len(numbers), false)
		if err != nil {
			return out, clusterError(err)
		}
		for _, p := range page.points {
			if _, drop := slices.BinarySearch(numbers, p.GetNumber()); drop {
				out = append(out, describeSnapshot(name, p, false))
			}
		}
		if !page.more || len(page.points) == 0 {
			break
		}
		below, _ := slices.BinarySearch(numbers, page.points[len(page.points)-1].GetNumber())
		numbers = numbers[:below]
	}
	return out, nil
}
