package meta

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// group holds the owner, placement and points of one consistency group. Its slices are
// copy-on-write.
type group struct {
	Points
	name        string
	term        uint64
	gateway     ident.UUID
	gatewayName string
	owners      owners
	keepLast    uint32
	journal     uint32 // in seconds; 0 if the group's rule sets none; see State.JournalOf
	origin      RuleOrigin
	replicas    []string // names of the nodes that count toward a quorum
	joining     []string // names of the nodes that are copying the group and then become replicas
	assigned    uint64   // the head's number when Assign last changed the replicas

	machines []machineVersion // sorted by their first point
	record   machineEntry     // zero if there is none
}

func newGroup(id ident.GroupID, name string, keepLast uint32, replicas []string) *group {
	return &group{Points: newPoints(id), name: name, keepLast: keepLast, replicas: replicas}
}

func (g *group) clone() *group {
	c := *g
	c.tree = g.tree.clone()
	c.shifts = slices.Clip(g.shifts)
	return &c
}

// Group describes a consistency group.
type Group struct {
	ID          ident.GroupID
	Name        string
	Term        uint64
	Gateway     ident.UUID
	GatewayName string
	KeepLast    uint32
	Replicas    []string    // names of the nodes that count toward a quorum
	Joining     []string    // names of the nodes that are copying the group to become replicas
	Assigned    uint64      // the head's number when Assign last changed the replicas
	Head        ident.Point // the newest point; zero if there is none yet
	Number      uint64      // the head's number
	Points      int         // number of kept points
	Named       int         // number of kept points that have a name
	Released    uint64      // points up to this number no longer need their wire packs
	Origin      RuleOrigin
	LockDays    uint32 // 0 if the group has no retention lock
}

func (g *group) info() Group {
	return Group{
		ID:          g.id,
		Name:        g.name,
		Term:        g.term,
		Gateway:     g.gateway,
		GatewayName: g.gatewayName,
		KeepLast:    g.keepLast,
		Replicas:    g.replicas,
		Joining:     g.joining,
		Assigned:    g.assigned,
		Head:        g.head,
		Number:      g.numbers,
		Points:      g.tree.Len() - g.hidden,
		Released:    g.released,
		Named:       len(g.names),
		Origin:      g.origin,
		LockDays:    g.lock.days,
	}
}

// Groups returns the groups sorted by ID.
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

// Number returns the number of a point, or 0 if there is no such point. Deleted points are found
// until they are released.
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

// Follows reports whether a node keeps a copy of a group. That is the case if the node is a
// replica, is joining as one, or has a standby disk for one of the group's volumes.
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

// FollowedBy returns the groups for which Follows is true, in no particular order.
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

// Reached reports whether point p, or a later point on its timeline, has been committed. It returns
// ErrFork if the group left that timeline before p, because p can then never be reached.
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
