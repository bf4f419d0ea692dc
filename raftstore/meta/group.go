package meta

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// group is one consistency group: whose it is, where it is kept, and its points. Slices in it are replaced, never changed in place.
type group struct {
	Points
	name        string
	term        uint64
	gateway     ident.UUID
	gatewayName string
	owners      owners
	keepLast    uint32
	origin      RuleOrigin
	replicas    []string // node names; they count for a quorum
	joining     []string // node names; they take the group in and become replicas when they have it
	assigned    uint64   // number of the head when the replicas last changed by Assign
}

func newGroup(id ident.GroupID, name string, keepLast uint32, replicas []string) *group {
	return &group{Points: newPoints(id), name: name, keepLast: keepLast, replicas: replicas}
}

func (g *group) clone() *group {
	c := *g
	c.tree = g.tree.Copy()
	c.shifts = slices.Clip(g.shifts)
	return &c
}

// Group is what is known of a consistency group.
type Group struct {
	ID          ident.GroupID
	Name        string
	Term        uint64
	Gateway     ident.UUID
	GatewayName string
	KeepLast    uint32
	Replicas    []string    // node names; they count for a quorum
	Joining     []string    // node names; they are taking the group in to become replicas
	Assigned    uint64      // number of the head when the replicas last changed by Assign
	Head        ident.Point // zero: none yet
	Number      uint64      // of the head
	Points      int         // kept
	Named       int         // of them
	Released    uint64      // points up to this number need their wire packs no more
	Origin      RuleOrigin
	LockDays    uint32 // 0: no lock
}

func (g *group) info() Group {
	return Group{
		ID: g.id, Name: g.name, Term: g.term, Gateway: g.gateway, GatewayName: g.gatewayName, KeepLast: g.keepLast,
		Replicas: g.replicas, Joining: g.joining, Assigned: g.assigned, Head: g.head, Number: g.numbers, Points: g.tree.Len() - g.hidden, Released: g.released,
		Named: len(g.names), Origin: g.origin, LockDays: g.lock.days,
	}
}

// Groups lists the groups by ID.
func (s *State) Groups() []Group {
	l := make([]Group, 0, len(s.groups))
	for _, g := range sorted(s.groups, func(a, b *group) int { return bytes.Compare(a.id.UUID[:], b.id.UUID[:]) }) {
		l = append(l, g.info())
	}
	return l
}

// Group returns one group, or ErrUnknown.
func (s *State) Group(id ident.GroupID) (Group, error) {
	g, err := s.group(id)
	if err != nil {
		return Group{}, err
	}
	return g.info(), nil
}

// Find returns a kept point, or ErrUnknown.
func (s *State) Find(p ident.Point) (Entry, error) {
	g, err := s.group(p.Group)
	if err != nil {
		return Entry{}, err
	}
	return g.kept(p)
}

// Number returns the number of a point, deleted ones included while they are not released; 0: no such point.
func (s *State) Number(p ident.Point) uint64 {
	g := s.groups[p.Group]
	if g == nil {
		return 0
	}
	found, ok := g.find(p)
	if !ok || g.entry(found).Point != p {
		return 0
	}
	return found.number()
}

// Follows reports whether a node keeps a copy of a group: because the group is kept there or will be, or because a disk
// there follows one of its volumes.
func (s *State) Follows(node string, id ident.GroupID) bool {
	g := s.groups[id]
	if g == nil {
		return false
	}
	if slices.Contains(g.replicas, node) || slices.Contains(g.joining, node) {
		return true
	}
	for _, d := range s.Disks.byID {
		if d.Node == node && d.Group == id {
			return true
		}
	}
	return false
}

// FollowedBy lists the groups of which Follows is true, in no order.
func (s *State) FollowedBy(node string) (ids []ident.GroupID) {
	disks := map[ident.GroupID]bool{}
	for _, d := range s.Disks.byID {
		if d.Node == node {
			disks[d.Group] = true
		}
	}
	for id, g := range s.groups {
		if disks[id] || slices.Contains(g.replicas, node) || slices.Contains(g.joining, node) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Reached reports whether point p, or a later one of its timeline, has been committed. When the group has left that
// timeline before p, it never will be: ErrFork.
func (s *State) Reached(p ident.Point) (bool, error) {
	g, err := s.group(p.Group)
	if err != nil {
		return false, err
	}
	i := g.timeline(p.Timeline)
	switch {
	case i < 0:
		return false, nil
	case i == len(g.timelines)-1:
		return g.head.End >= p.End, nil
	case g.timelines[i].end < p.End:
		return false, fmt.Errorf("%w: the group left timeline %s at %d, before %d", rpc.ErrFork, p.Timeline, g.timelines[i].end, p.End)
	}
	return true, nil
}
