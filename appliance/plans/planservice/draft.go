package planservice

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
)

// DraftPlan implements admin.Plans. The draft names only the groups of attached volumes, for which
// the entry others does not stand.
func (s *Service) DraftPlan(ctx context.Context, name, gateway string) (api.PlanSet, error) {
	if err := recoveryplan.CheckName(name); err != nil {
		return api.PlanSet{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	all, groups, err := s.view(ctx)
	if err != nil {
		return api.PlanSet{}, err
	}

	all = without(all, name)
	var others *api.PlanOthers
	if claimsOf(all).others[gateway] == "" {
		if others = (&api.PlanOthers{}); gateway != "" {
			others.Hosts = []string{gateway}
		}
	}

	ids := groups.byName()
	names := slices.DeleteFunc(groups.unplanned(all, gateway), func(group string) bool { return others != nil && groups[ids[group]].GetMachine().GetKind() != "" })
	var served []string
	draft := func(nics []recoveryplan.NIC) *plan {
		hypervisor := cmp.Or(slices.Sorted(maps.Keys(s.proc.Config.Hypervisors))...)
		p := &plan{planRecord: planRecord{Plan: recoveryplan.Draft(name, hypervisor, nics, names, others), GroupIDs: ids}}
		recoveryplan.ServeFirst(&p.Plan, served)
		s.resolve(p, claimsOf(append(all, p)), groups)
		return p
	}

	members := draft(nil).memberIDs()
	if len(members) == 0 {
		return api.PlanSet{}, api.Advise(fmt.Errorf("%w: %s has no group with a recovery point that is not in another plan", api.ErrNotFound, cmp.Or(gateway, "the cluster")),
			"%s", api.Step("to list the plans, and the groups that are in none", "weir recovery list"))
	}

	var nics []recoveryplan.NIC
	for id := range members {
		m, _ := s.newestMachine(ctx, groups[id]) // the readiness check reports an error
		if holdsOnlyData(groups[id], m) {
			served = append(served, describe.GroupName(groups[id]))
		} else {
			nics = append(nics, recoveryplan.NICsOf(groups[id].GetMachine().GetKind(), m)...)
		}
	}

	slices.Sort(served)
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(served, name) })
	if len(served) == len(members) && len(s.proc.Config.Hypervisors) == 0 {
		others = nil // the entry would need a hypervisor
	}

	p := draft(nics).Plan
	return api.PlanSet{Source: recoveryplan.Format(p), Plan: &p}, nil
}
