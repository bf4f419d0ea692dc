package meta

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// DeleteGroup forgets a group with all of its points. Nodes drop their copies; its objects are condemned, for the leader to delete.
type DeleteGroup struct {
	Group ident.GroupID
	Term  uint64 // that was the group's when the deletion was allowed
}

func (*DeleteGroup) Kind() Kind { return KindDeleteGroup }

func (m *DeleteGroup) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uvarint(&m.Term)
}

func (m *DeleteGroup) apply(s *State, _ uint64) Result {
	if s.Deleted(m.Group) {
		return Result{}
	}
	if err := m.Check(s); err != nil {
		return Result{Err: err}
	}
	g, r := s.groups[m.Group], Result{Changed: []ident.GroupID{m.Group}}
	s.release(g, g.numbers, &r)
	for _, o := range s.Objects.Of(g.id) {
		s.Objects.known.numbered(o.Number).condemned = true
		r.Marked = append(r.Marked, o.Number)
	}
	s.deleted[g.id] = g.founder()
	delete(s.groups, g.id)
	delete(s.rules, g.id)
	delete(s.quotas, g.id)
	s.described++
	return r
}

// Check returns why the group stays: rpc.ErrInUse, rpc.ErrUnknown.
func (m *DeleteGroup) Check(s *State) error {
	g, err := s.group(m.Group)
	switch {
	case err != nil:
		return err
	case g.term != m.Term:
		return fmt.Errorf("%w: a gateway has opened group %s meanwhile", rpc.ErrInUse, g.name)
	case g.lock.days > 0:
		return fmt.Errorf("%w: group %s is locked for %d days; take the lock away first, on the machine of a provider node", rpc.ErrInUse, g.name, g.lock.days)
	}
	for _, d := range s.Disks.All() {
		if d.Group == g.id {
			return fmt.Errorf("%w: disk %s at node %s follows group %s; first: weir disk detach %s", rpc.ErrInUse, d.Place, d.Node, g.name, d.ID)
		}
	}
	for _, p := range s.Pins.All() {
		if p.Point.Group == g.id {
			return fmt.Errorf("%w: point %d of group %s is kept by %s of %s; end that first", rpc.ErrInUse, p.Point.End, g.name, p.Note, p.Owner)
		}
	}
	return nil
}

// deletedGroup is what stays of a group, for ever. By it a node that was away tells a copy that is to go from one that the cluster has
// lost, and no number of a point is given twice under the ID. The founder does not become a standby gateway, with the rights of one.
type deletedGroup struct {
	id      ident.GroupID
	founder string
}

func (d *deletedGroup) code(c *coder) {
	c.fixed(d.id.UUID[:])
	c.text(&d.founder, MaxTextBytes)
}

// Deleted reports whether a group was deleted.
func (s *State) Deleted(id ident.GroupID) bool {
	_, ok := s.deleted[id]
	return ok
}

// DeletedGroups lists the groups that were deleted, by ID.
func (s *State) DeletedGroups() []ident.GroupID {
	ids := slices.Collect(maps.Keys(s.deleted))
	sortGroups(ids)
	return ids
}

func errDeleted(id ident.GroupID) error {
	return fmt.Errorf("%w: group %s was deleted at the provider; its volumes are protected again when they are in a new group", rpc.ErrDenied, id)
}
