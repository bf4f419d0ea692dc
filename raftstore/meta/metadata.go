package meta

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// GroupMetadata returns a State with only the group metadata that cannot be rebuilt from packs:
// each group's name, owner, retention rule, quota and lock, and the names, pins, times and machine
// definitions of its points. RecoveryInput needs this metadata to know which points must be kept
// after a recovery. The result also has the recovery plans, the ballots, the records of machines
// and hosts, the tombstones of deleted groups, and the leaf key.
func (s *State) GroupMetadata() *State {
	c := New()
	c.cluster, c.Members.replicas, c.keepLast = s.cluster, s.Members.replicas, s.keepLast
	c.upgrade, c.minimum, c.Pins.byID = s.upgrade, s.minimum, cloneMap(s.Pins.byID)
	c.defaults, c.rules, c.quotas = s.defaults, cloneMap(s.rules), cloneMap(s.quotas)
	c.roster, c.Plans, c.ballots = s.roster, s.Plans.withoutRuns(), cloneMap(s.ballots)
	c.hosts, c.deleted = cloneMap(s.hosts), cloneMap(s.deleted)
	c.leafKey = s.leafKey

	for id, g := range s.groups {
		d := newGroup(id, g.name, g.keepLast, g.replicas)
		d.term, d.gateway, d.gatewayName = g.term, g.gateway, g.gatewayName
		d.numbers, d.names = g.numbers, g.names
		d.origin, d.lock, d.shifts = g.origin, g.lock.restarted(), slices.Clip(g.shifts)
		d.owners, d.machines, d.record = g.owners.kept(), g.machines, g.record
		d.journal, d.assembled = g.journal, g.assembled
		c.groups[id] = d
	}

	return c
}

// MetadataVersion counts the changes to the result of GroupMetadata, ignoring point numbers and
// terms. The counter is not persisted: it restarts with each State.
func (s *State) MetadataVersion() uint64 { return s.metadataVersion }

// describe chooses, for each group, the State that has seen the highest point number, and then the
// highest term. In a tie, the later entry of noted wins.
func describe(told map[ident.GroupID]*State, noted []*State) map[ident.GroupID]*State {
	best := cloneMap(told)
	for _, n := range noted {
		for id, g := range n.groups {
			if have := best[id]; have == nil || cmp.Or(cmp.Compare(have.groups[id].numbers, g.numbers), cmp.Compare(have.groups[id].term, g.term)) <= 0 {
				best[id] = n
			}
		}
	}
	return best
}
