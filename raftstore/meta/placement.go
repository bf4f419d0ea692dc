package meta

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// rank sorts nodes by a group's preference for them, using rendezvous hashing. Adding or removing a
// node therefore moves only the groups that the node gains or held. The hash uses the name, so that
// a node that returns with a new disk keeps its groups.
func rank(group ident.GroupID, names []string) []string {
	type scored struct {
		name  string
		score uint64
	}

	l := make([]scored, len(names))
	for i, n := range names {
		l[i] = scored{n, xxh3.Hash(append(group.UUID[:], n...))}
	}

	slices.SortFunc(l, func(a, b scored) int {
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.name, b.name))
	})

	ranked := make([]string, len(l))
	for i, s := range l {
		ranked[i] = s.name
	}

	return ranked
}

// GroupCount returns the number of groups.
func (s *State) GroupCount() int { return len(s.groups) }

// adjustPlacement adjusts the placement of all groups to the current members and returns the groups
// that changed. Former members are removed at once. Nodes that should hold a group start joining
// it, or become replicas at once if the group is empty.
func (s *State) adjustPlacement() []ident.GroupID {
	var changed []ident.GroupID
	for id, g := range s.groups {
		gone := func(n string) bool { _, ok := s.Members.nodes[n]; return !ok }
		replicas := slices.DeleteFunc(slices.Clone(g.replicas), gone)
		ideal := s.Members.IdealPlacement(id)
		if g.tree.Len() == 0 {
			replicas = ideal
		}
		joining := slices.DeleteFunc(slices.Clone(ideal), func(n string) bool { return slices.Contains(replicas, n) })
		if !slices.Equal(replicas, g.replicas) || !slices.Equal(joining, g.joining) {
			g.replicas, g.joining = replicas, joining
			changed = append(changed, id)
		}
	}

	sortGroups(changed)
	return changed
}

// empty handles a node that has a new, empty disk by removing it from the replicas of all groups
// that have points.
func (s *State) empty(node string) {
	for _, g := range s.groups {
		if g.tree.Len() > 0 {
			g.replicas = slices.DeleteFunc(slices.Clone(g.replicas), func(n string) bool { return n == node })
		}
	}
}

// soleReplica returns a group that has points and whose only replica is node.
func (s *State) soleReplica(node string) (ident.GroupID, bool) {
	var sole []ident.GroupID
	for id, g := range s.groups {
		if g.tree.Len() > 0 && slices.Equal(g.replicas, []string{node}) {
			sole = append(sole, id)
		}
	}
	sortGroups(sole)
	if len(sole) == 0 {
		return ident.GroupID{}, false
	}
	return sole[0], true
}

// Promotion returns the command that makes a joining node a replica of a group. It returns nil if
// the node is not joining, or if the group already has one replica too many.
func (s *State) Promotion(id ident.GroupID, node string) *Assign {
	g := s.groups[id]
	if g == nil || !slices.Contains(g.joining, node) || len(g.replicas) > int(s.Members.replicas) {
		return nil
	}
	return &Assign{Group: id, Before: g.replicas, After: append(slices.Clone(g.replicas), node)}
}

// SurplusRemoval returns the command that removes a group's least preferred replica, or nil if the
// group has no surplus replica. The caller must wait until a quorum of the remaining replicas has
// verified point Group.Assigned. Later points are on a quorum of them anyway.
func (s *State) SurplusRemoval(id ident.GroupID) *Assign {
	g := s.groups[id]
	if g == nil || len(g.replicas) <= int(s.Members.replicas) {
		return nil
	}
	return &Assign{Group: id, Before: g.replicas, After: s.Members.rank(id, g.replicas)[:len(g.replicas)-1]}
}

func sortGroups(l []ident.GroupID) {
	slices.SortFunc(l, func(a, b ident.GroupID) int { return slices.Compare(a.UUID[:], b.UUID[:]) })
}

func (m *Assign) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err != nil {
		return Result{Err: err}
	}
	if !slices.Equal(g.replicas, m.Before) {
		return Result{Err: fmt.Errorf("placement has changed: %w: group %s is on %v, not on %v", rpc.ErrInUse, m.Group, g.replicas, m.Before)}
	}
	if !slices.ContainsFunc(m.After, func(n string) bool { return slices.Contains(m.Before, n) }) && g.tree.Len() > 0 {
		return refuse(errBadAssignment, "group %s cannot move to %v: at least one of %v must remain", m.Group, m.After, m.Before)
	}

	for i, n := range m.After {
		if _, ok := s.Members.nodes[n]; !ok || slices.Contains(m.After[:i], n) {
			return refuse(errBadAssignment, "group %s on %v", m.Group, m.After)
		}
	}

	if len(m.After) == 0 {
		return refuse(errBadAssignment, "group %s on no node", m.Group)
	}

	g.replicas, g.assigned = m.After, g.numbers
	g.joining = slices.DeleteFunc(s.Members.IdealPlacement(m.Group), func(n string) bool { return slices.Contains(m.After, n) })
	return Result{Changed: []ident.GroupID{m.Group}}
}
