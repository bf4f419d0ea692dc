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
	"github.com/weirstor/weir/replicate/rpc"
)

// claims says which plan a machine belongs to. A name counts first, then an exclusion, then the
// entry others that lists the machine's gateway, and last the one that lists none.
type claims struct {
	named    map[string]string // plans by group ID
	excluded map[string]bool   // by group ID
	others   map[string]string // plans by gateway; "" stands for all other gateways
}

// claimsOf lets the first plan win if two nodes have accepted conflicting entries at the same
// moment.
func claimsOf(all []*plan) claims {
	c := claims{map[string]string{}, map[string]bool{}, map[string]string{}}
	for _, p := range slices.Backward(all) {
		for _, m := range p.Plan.Machines {
			if !m.Other {
				c.named[p.GroupIDs[m.Group]] = p.name()
			}
		}

		for _, id := range p.ExcludedIDs {
			c.excluded[id] = true
		}

		if o := p.Plan.Others; o != nil && len(o.Hosts) == 0 {
			c.others[""] = p.name()
		} else if o != nil {
			for _, host := range o.Hosts {
				c.others[host] = p.name()
			}
		}
	}

	return c
}

// hasAsOther reports whether the entry others of p stands for the group with the ID.
func (p *plan) hasAsOther(c claims, groups groupSet, id string) bool {
	g := groups[id]
	switch {
	case g.GetMachine().GetKind() == "" || c.named[id] != "" || c.excluded[id] || isRetired(g):
		return false
	case cmp.Or(c.others[describe.HomeGateway(g)], c.others[""]) != p.name():
		return false
	case leftHome(g) && describe.FailoverTerm(g) == 0: // after a cutover, only the plan that has moved it needs it
		return p.newest(func(r *runRecord) bool { return r.Kind == api.RunMove && machineOf(r, id) != nil }) != nil
	}
	return groups.replacement(g) == nil
}

// isRetired reports whether an operator has given up the machine of a group. A gateway that has
// merely lost the group has not.
func isRetired(g *rpc.GroupStatus) bool {
	policy := g.GetContact().GetPolicy()
	return describe.Retired(g) || policy.GetRetired() && policy.GetStandby() == api.StandbyNone
}

// resolve brings the members of p up to date. It replaces the slices and maps that it changes, so p
// may be a shallow copy.
func (s *Service) resolve(p *plan, c claims, groups groupSet) {
	if len(groups) == 0 && s.cluster.CachedStatus().GetLeader() == "" { // the groups are not known yet
		return
	}

	stored, ids := slices.Collect(maps.Values(p.GroupIDs)), map[string]string{}
	machines := slices.DeleteFunc(slices.Clone(p.Plan.Machines), func(m api.PlanMachine) bool { return m.Other })
	var retired, others []string
	for _, m := range machines {
		id := p.GroupIDs[m.Group]
		if ids[m.Group] = id; isRetired(groups[id]) || groups[id] == nil && describe.WasRetired(s.cluster.CachedStatus(), id) {
			retired = append(retired, id)
		}
	}

	for id := range groups {
		if p.Plan.Others != nil && p.hasAsOther(c, groups, id) {
			others = append(others, id)
		}
	}

	nameOf := func(id string) string { return describe.HomeName(groups[id]) }
	slices.SortFunc(others, func(a, b string) int { return cmp.Or(cmp.Compare(nameOf(a), nameOf(b)), cmp.Compare(a, b)) })
	p.unchecked = nil

	for _, id := range others[:min(len(others), max(0, recoveryplan.MachinesMax-len(machines)))] { // the rest are reported as in no plan
		m := p.Plan.Others.PlanMachine
		if m.Group, m.Other = nameOf(id), true; ids[m.Group] != "" {
			m.Group = id
		}
		if machines, ids[m.Group] = append(machines, m), id; !slices.Contains(stored, id) {
			p.unchecked = append(p.unchecked, id)
		}
	}

	slices.SortStableFunc(machines, func(a, b api.PlanMachine) int { return a.Step - b.Step })
	p.Plan.Machines, p.GroupIDs, p.retired = machines, ids, retired
}

// resolved returns shallow copies of the plans with their present members.
func (s *Service) resolved(all []*plan, groups groupSet) (out []*plan) {
	c := claimsOf(all)
	for _, stored := range all {
		p := *stored
		s.resolve(&p, c, groups)
		out = append(out, &p)
	}
	return out
}

// without returns the plans that do not have the name.
func without(all []*plan, name string) []*plan {
	return slices.DeleteFunc(slices.Clone(all), func(p *plan) bool { return p.name() == name })
}

// updatePlan is store.update for a change that needs the plan's present members.
func (s *Service) updatePlan(ctx context.Context, name string, groups groupSet, change func(*plan) error) (*plan, error) {
	return s.store.update(ctx, name, func(p *plan) error {
		all, err := s.store.cached()
		if err != nil {
			return err
		}
		s.resolve(p, claimsOf(all), groups)
		return change(p)
	})
}

// members returns the plan's machines that are not retired.
func (p *planRecord) members() []api.PlanMachine {
	return slices.DeleteFunc(slices.Clone(p.Plan.Machines), func(m api.PlanMachine) bool { return slices.Contains(p.retired, p.GroupIDs[m.Group]) })
}

// memberIDs returns the IDs of the groups of the members.
func (p *planRecord) memberIDs() map[string]bool {
	ids := map[string]bool{}
	for _, m := range p.members() {
		ids[p.GroupIDs[m.Group]] = true
	}
	return ids
}

// only returns a copy of the record that has just the groups with the IDs.
func (p *planRecord) only(ids map[string]bool) *planRecord {
	part := *p
	part.Plan.Machines = slices.DeleteFunc(slices.Clone(p.Plan.Machines), func(m api.PlanMachine) bool { return !ids[p.GroupIDs[m.Group]] })
	part.GroupIDs = maps.Clone(p.GroupIDs)
	maps.DeleteFunc(part.GroupIDs, func(_, id string) bool { return !ids[id] })
	return &part
}

// selected returns the IDs of the groups of the selected members.
func (p *planRecord) selected(groups groupSet, in api.Selection) (map[string]bool, error) {
	ids := p.memberIDs()
	if in.All() {
		return ids, nil
	}
	var own []*rpc.GroupStatus
	for id := range ids {
		if groups[id] != nil {
			own = append(own, groups[id])
		}
	}
	return describe.Select(own, in, "plan "+p.Plan.Name)
}

// idsOf returns the IDs of the plan's groups with the given names. Unlike a selection, it finds
// those that are retired or gone.
func (p *planRecord) idsOf(groups groupSet, names []string) (map[string]bool, error) {
	ids := map[string]bool{}
	for _, name := range names {
		id := cmp.Or(p.GroupIDs[name], groups.aliases(nil)[name], name)
		if slices.Contains(slices.Collect(maps.Values(p.GroupIDs)), id) {
			ids[id] = true
			continue
		}
		found, err := p.selected(groups, api.Selection{Machines: name})
		if err != nil || name == "" {
			return nil, notInPlan(name, p.Plan.Name)
		}
		maps.Copy(ids, found)
	}

	return ids, nil
}

func notInPlan(name, plan string) error {
	return api.Advise(fmt.Errorf("%w: group %q in plan %s", api.ErrNotFound, name, plan), "give the machine's name, or the group as the plan names it")
}
