package meta

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// DeleteGroup deletes a group and all of its points. Nodes drop their replicas. The group's objects
// are condemned, and the leader deletes them later.
type DeleteGroup struct {
	Group ident.GroupID
	Term  uint64 // the group's term when the deletion was authorized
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
	delete(s.Members.preferred, g.id)
	delete(s.rules, g.id)
	delete(s.quotas, g.id)
	s.metadataVersion++
	return r
}

// Check returns the reason why the group cannot be deleted (rpc.ErrInUse or rpc.ErrUnknown), or
// nil.
func (m *DeleteGroup) Check(s *State) error {
	g, err := s.group(m.Group)
	switch {
	case err != nil:
		return err
	case g.term != m.Term:
		return fmt.Errorf("%w: a gateway has opened group %s meanwhile", rpc.ErrInUse, g.name)
	case g.lock.days > 0 && (!s.Retired(g.id) || len(g.lock.points) > 0):
		return fmt.Errorf("%w: group %s is locked for %d days; remove the lock first, on a provider node's own computer", rpc.ErrInUse, g.name, g.lock.days)
	}

	for _, d := range s.Disks.All() {
		if d.Group == g.id {
			return fmt.Errorf("%w: disk %s at node %s is a standby disk of group %s; %s", rpc.ErrInUse, d.Place, d.Node, g.name,
				shell.Step("first run", "weir disk detach "+shell.Word(d.ID.String())))
		}
	}

	for _, p := range s.Pins.All() {
		if p.Point.Group == g.id {
			return fmt.Errorf("%w: point %d of group %s is kept by %s of %s; end that first", rpc.ErrInUse, p.Point.End, g.name, p.Note, p.Owner)
		}
	}

	return nil
}

// deletedGroup is the permanent tombstone of a group. It lets a node that was offline distinguish a
// deleted group from one that the cluster has lost, and it prevents the reuse of point numbers
// under the same ID. It records the founder so that the deletion does not give that gateway the
// rights of a standby gateway.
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

// DeletedGroups returns the IDs of the deleted groups in sorted order.
func (s *State) DeletedGroups() []ident.GroupID {
	ids := slices.Collect(maps.Keys(s.deleted))
	sortGroups(ids)
	return ids
}

func errDeleted(id ident.GroupID) error {
	return fmt.Errorf("%w: group %s was deleted at the provider; its volumes are protected again when they are in a new group", rpc.ErrDenied, id)
}
