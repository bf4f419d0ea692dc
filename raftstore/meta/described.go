package meta

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// Described returns what people have said of the groups, and nothing that packs tell: a group's name, who owns it, its rule, its quota,
// its lock, the names, pins and times of its points. With it Remnant goes on as before; without it nobody knows which points were to stay.
func (s *State) Described() *State {
	c := New()
	c.cluster, c.Members.replicas, c.keepLast = s.cluster, s.Members.replicas, s.keepLast
	c.upgrade, c.Pins.byID = s.upgrade, cloneMap(s.Pins.byID)
	c.rules, c.quotas = cloneMap(s.rules), cloneMap(s.quotas)
	c.roster = s.roster
	for id, g := range s.groups {
		d := newGroup(id, g.name, g.keepLast, g.replicas)
		d.term, d.gateway, d.gatewayName = g.term, g.gateway, g.gatewayName
		d.numbers, d.names = g.numbers, g.names
		d.origin, d.lock, d.shifts = g.origin, g.lock.anew(), slices.Clip(g.shifts)
		d.owners = g.owners.kept()
		c.groups[id] = d
	}
	return c
}

// Descriptions counts the changes of what Described returns, but for numbers and terms. It begins anew with each State.
func (s *State) Descriptions() uint64 { return s.described }

// describe chooses, for each group, the description that knows most of its points. Of two that know the same the later one in noted counts.
func describe(told map[ident.GroupID]*State, noted []*State) map[ident.GroupID]*State {
	best := cloneMap(told)
	for _, n := range noted {
		for id, g := range n.groups {
			if have := best[id]; have == nil || have.groups[id].numbers <= g.numbers {
				best[id] = n
			}
		}
	}
	return best
}
