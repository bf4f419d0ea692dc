package points

import (
	"context"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// Policies reads and sets the retention policy, quota and lock of groups. The cluster holds all of
// its state.
type Policies struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups
}

// NewPolicies returns the service for retention, quotas and locks.
func NewPolicies(p *daemon.Process, c *cluster.Client, groups Groups) *Policies {
	return &Policies{proc: p, cluster: c, groups: groups}
}

// Retention implements admin.Retention.
func (s *Policies) Retention(ctx context.Context, group string) (api.RetentionPlan, error) {
	return s.withGroup(ctx, group, func(ctx context.Context, id ident.GroupID, name string) (api.RetentionPlan, error) {
		plan, err := s.retentionPlan(ctx, id, name, nil, false)
		if err != nil {
			return plan, err
		}
		st, err := s.cluster.Calls.Status(ctx, &rpc.StatusRequest{Only: id.UUID[:]})
		plan.Default = cluster.GroupByID(st, id.String()).GetKept().GetDefaultRule()
		return plan, apierr.FromCluster(err)
	})
}

// SetRetention implements admin.Retention.
func (s *Policies) SetRetention(ctx context.Context, group string, in api.RetentionSet) (api.RetentionPlan, error) {
	return s.withGroup(ctx, group, func(ctx context.Context, id ident.GroupID, name string) (api.RetentionPlan, error) {
		r, follows, err := s.requestedRule(ctx, in)
		if err != nil {
			return api.RetentionPlan{}, err
		}

		rule := describe.RetentionRule(r)
		plan, err := s.retentionPlan(ctx, id, name, rule, in.DryRun)
		if seen, _, _ := s.cluster.LatestOf(id); seen.GetKept().GetLockDays() == 0 {
			plan.Locked = seen.GetKept().GetLockedPoints()
		}

		plan.JournalLonger = plan.Retention.JournalSeconds > r.JournalSeconds
		plan.Default = follows && !plan.JournalLonger
		if err != nil {
			return plan, err
		}

		plan.JournalRemoved, err = s.journalRemovedBy(ctx, id.UUID[:], plan.Retention, in.DryRun)
		if err != nil || in.DryRun {
			return plan, err
		}

		if _, err := rpc.NewPointsClient(s.cluster.Conn).SetRule(ctx, &rpc.SetRuleRequest{
			Group:         id.UUID[:],
			Rule:          rule,
			FollowDefault: follows,
		}); err != nil {
			return plan, apierr.FromCluster(err)
		}

		s.proc.EventsOf(name)("info", "retention.set", fmt.Sprintf("group %s keeps %s; %s deleted", name, plan.Retention.Text(),
			english.Plural(len(plan.Drops)+plan.Unlisted, "point is", "points are")))
		return plan, nil
	})
}

// journalRemovedBy returns the part of a group's journal that a rule does not keep. A rule that
// would relieve a busy provider must not depend on the answer, so only a dry run fails without one.
func (s *Policies) journalRemovedBy(ctx context.Context, group []byte, rule api.Retention,
	dryRun bool) (api.JournalPart, error) {
	request := &rpc.TrimJournalRequest{Group: group, DryRun: true, KeepSeconds: &rule.JournalSeconds}
	reply, err := rpc.NewJournalClient(s.cluster.Conn).TrimJournal(ctx, request)
	if err != nil && !dryRun {
		s.proc.Log.Warn("the part of the journal that a retention rule removes is not known", "err", err)
		return api.JournalPart{}, nil
	}
	return journalPart(reply), apierr.FromCluster(err)
}

// requestedRule returns the rule of a request, and whether it follows the default. Until an
// operator sets a default, a request for it gets the built-in rule, even if the cluster was started
// with keep_last.
func (s *Policies) requestedRule(ctx context.Context, in api.RetentionSet) (_ api.Retention, follows bool, _ error) {
	if !in.Default {
		r, err := completeRule(in.Retention)
		return r, false, err
	}

	st, err := s.cluster.Calls.Status(ctx, &rpc.StatusRequest{NoGroups: true})
	ofCluster, builtIn := describe.Retention(st.GetDefaults().GetRule()), DefaultRetention()
	if st.GetDefaults().GetRuleChosen() || ofCluster.Counts() == builtIn.Counts() {
		return ofCluster, true, nil
	}
	return builtIn, false, apierr.FromCluster(err)
}

func (s *Policies) withGroup(ctx context.Context, group string, do func(context.Context, ident.GroupID, string) (api.RetentionPlan, error)) (api.RetentionPlan, error) {
	if _, err := s.cluster.Up(); err != nil {
		return api.RetentionPlan{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return api.RetentionPlan{}, err
	}
	return do(ctx, id, name)
}

// retentionPlan returns a group's retention policy, or the one given in instead, and the points
// that it would delete.
func (s *Policies) retentionPlan(ctx context.Context, id ident.GroupID, name string, instead *rpc.RetentionRule, dryRun bool) (api.RetentionPlan, error) {
	r, err := rpc.NewPointsClient(s.cluster.Conn).Rule(ctx, &rpc.RuleRequest{Group: id.UUID[:], Instead: instead})
	if err != nil {
		return api.RetentionPlan{}, apierr.FromCluster(err)
	}
	if dryRun && r.GetRefusal() != "" { // a real attempt must reach the cluster, which reports it
		return api.RetentionPlan{}, fmt.Errorf("%w: %s", api.ErrConflict, r.GetRefusal())
	}

	out := api.RetentionPlan{Group: name, Retention: describe.Retention(r.GetRule())}
	numbers := r.GetDrops()[:min(len(r.GetDrops()), dropsMax)]
	all := len(r.GetDrops()) + int(r.GetUnlisted())
	out.Unlisted = all - len(numbers)
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout/2)
	defer cancel()

	if out.Drops, err = s.describeDrops(ctx, id, name, numbers); err != nil { // a policy that would relieve a busy provider must not depend on this list
		s.proc.Log.Warn("the points that a retention rule deletes could not be listed", "err", err)
		out.Unlisted = all - len(out.Drops)
	}

	return out, nil
}

// dropsMax is the maximum number of points that a retention plan lists.
const dropsMax = 1000

// describeDrops describes the points with the given ascending numbers that still exist, oldest
// first.
func (s *Policies) describeDrops(ctx context.Context, id ident.GroupID, name string, numbers []uint64) ([]api.Snapshot, error) {
	var out []api.Snapshot
	defer func() { slices.Reverse(out) }()

	for len(numbers) > 0 {
		page, err := cluster.PointsBefore(ctx, s.cluster.Calls, id, numbers[len(numbers)-1]+1, len(numbers), false)
		if err != nil {
			return out, apierr.FromCluster(err)
		}

		for _, p := range page.Points {
			if _, drop := slices.BinarySearch(numbers, p.GetNumber()); drop {
				out = append(out, describe.Snapshot(name, p, false))
			}
		}

		if !page.More || len(page.Points) == 0 {
			break
		}

		below, _ := slices.BinarySearch(numbers, page.Points[len(page.Points)-1].GetNumber())
		numbers = numbers[:below]
	}

	return out, nil
}

// DefaultRetention returns the built-in retention policy, which covers one week and has a journal.
func DefaultRetention() api.Retention { return describe.Retention(raftstore.DefaultRule()) }

// retentionWatch holds the last seen lock and retention state of each group, by UUID. It lets every
// node, and the group's gateway, report a change that was made elsewhere.
type retentionWatch map[string]*rpc.Kept

func (w retentionWatch) look(g *rpc.GroupStatus, event func(level, kind, text string)) {
	id, now := describe.UUID(g.GetGroup()), describe.Kept(g)
	if now == nil {
		return
	}

	before, name := w[id], g.GetGatewayName()+"/"+g.GetName()
	w[id] = g.GetKept()

	switch {
	case now.LockDays < before.GetLockDays():
		event("warning", "lock.shortened", fmt.Sprintf("the %d-day lock of group %s was shortened: it has %s", before.GetLockDays(), name, now.LockText()))
	case before != nil && now.LockDays > before.GetLockDays():
		event("info", "lock.set", fmt.Sprintf("group %s has %s", name, now.LockText()))
	}

	if r := g.GetKept().GetRefused(); r != nil && r.GetTime() != before.GetRefused().GetTime() {
		event("error", "deletion.refused", now.Refused.Text(name))
	}
	if g.GetKept().GetAdopted() && !before.GetAdopted() && now.Note != "" {
		event("info", "retention.adopted", fmt.Sprintf("group %s: %s", name, now.Note))
	}
}
