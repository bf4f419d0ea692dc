package meta

import (
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

func (m *OpenSession) apply(s *State, _ uint64) Result {
	if err := s.MayOpen(m); err != nil {
		return Result{Err: err}
	}
	g := s.groups[m.Group]
	if g == nil {
		g = newGroup(m.Group, m.GroupName, s.keepLast, s.Members.Ideal(m.Group))
		s.groups[m.Group] = g
		s.setRule(g, s.DefaultRule())
	}
	if m.GroupName != "" && m.GroupName != g.name {
		s.described++
		g.name = m.GroupName
	}
	if g.pass(m) || g.gateway != m.Gateway {
		s.described++
	}
	g.gateway, g.gatewayName = m.Gateway, m.GatewayName
	g.term++
	return Result{Term: g.term, Changed: []ident.GroupID{m.Group}}
}

// Owner returns the gateway that a group belongs to, and its name; zero when there is no such group.
func (s *State) Owner(id ident.GroupID) (ident.UUID, string) {
	g := s.groups[id]
	if g == nil {
		return ident.UUID{}, ""
	}
	return g.gateway, g.gatewayName
}

// MayOpen tells whether a gateway may open a session of a group: whether it knows the right cluster, and whether the
// group is its own; one that was left without a gateway by a Remnant is anybody's who continues it. ErrForeign, ErrOwned, ErrNoQuorum, ErrBadRequest.
func (s *State) MayOpen(m *OpenSession) error {
	if m.Group.IsZero() || m.Gateway.IsZero() {
		return fmt.Errorf("%w: session of gateway %s for group %s", rpc.ErrBadRequest, m.Gateway, m.Group)
	}
	if s.Members.replicas == 0 || len(s.Members.nodes) == 0 {
		return fmt.Errorf("%w: the cluster is not founded yet", rpc.ErrNoQuorum)
	}
	if !m.Cluster.IsZero() && m.Cluster != s.cluster {
		return fmt.Errorf("%w: gateway knows %s, this is %s", rpc.ErrForeign, m.Cluster, s.cluster)
	}
	if s.Deleted(m.Group) {
		return errDeleted(m.Group)
	}
	g := s.groups[m.Group]
	if g != nil && !g.gateway.IsZero() && g.gateway != m.Gateway && !m.Takeover {
		return fmt.Errorf("%w: group %s belongs to %s (%s)", rpc.ErrOwned, m.Group, g.gatewayName, g.gateway)
	}
	return nil
}

// Forgot reports whether a group belongs to another gateway by this State, while the one of m shows a term that the State has not given yet, or has
// given to that other one: the State was put back to before m's gateway took the group over.
func (s *State) Forgot(m *OpenSession, term uint64) bool {
	g := s.groups[m.Group]
	return g != nil && !g.gateway.IsZero() && g.gateway != m.Gateway && term > 0 && term >= g.term
}

// MayContinue tells whether a gateway's history leads to the head: known is the last point that it knows committed,
// sent one whose commit it may have sent, both may be zero. A gateway that knows no point must not begin a group beside
// another one of its name, unless apart says so: it has most likely lost its folder. term is the newest that it was given. A State that was put
// back to an earlier one has a head that the gateway has gone on from; it may, since nobody else has written. ErrHistory, ErrOtherGroup.
func (s *State) MayContinue(m *OpenSession, known, sent ident.Point, apart bool, term uint64) error {
	g := s.groups[m.Group]
	switch {
	case g != nil && (g.head == known || g.head == sent && !sent.IsZero()):
		return nil
	case g != nil && (g.gateway == m.Gateway && term > g.term || (g.gateway == m.Gateway || g.gateway.IsZero()) && g.head.Behind(known)):
		return nil
	case g == nil && !known.IsZero() && s.namesake(m) == nil:
		return nil
	case g != nil:
		return fmt.Errorf("%w: group %s is at %s, the gateway knows %s as committed", rpc.ErrHistory, m.Group, g.head, known)
	case !known.IsZero():
		return fmt.Errorf("%w: the cluster does not know group %s, the gateway knows %s as committed", rpc.ErrHistory, m.Group, known)
	case apart:
		return nil
	}
	if other := s.namesake(m); other != nil {
		return fmt.Errorf("%w: group %s of gateway %s is at %s, this gateway's folder has a new group %s", rpc.ErrOtherGroup,
			other.id, other.gatewayName, other.head, m.Group)
	}
	return nil
}

// namesake returns the group with the newest point that has the name of m's group and belongs to a gateway of the same name.
// One whose volumes were all deleted or moved does not count.
func (s *State) namesake(m *OpenSession) *group {
	var found *group
	for _, g := range s.groups {
		named := g.name == m.GroupName && g.gatewayName == m.GatewayName && m.GroupName != ""
		if named && g.id != m.Group && !g.Vacant() && (found == nil || g.headTime > found.headTime) {
			found = g
		}
	}
	return found
}

// CheckTerm tells whether a session term is the group's present one: ErrUnknown, ErrStaleTerm or nil. A term above
// the present one means that this State lags; that is reported as ErrUnknown. One of before a recovery is ErrBadRequest.
func (s *State) CheckTerm(id ident.GroupID, term uint64) error {
	g, err := s.group(id)
	switch {
	case s.Deleted(id):
		return errDeleted(id)
	case err != nil:
		return err
	case term < g.term:
		return g.staleTerm(term)
	case term > g.term:
		return fmt.Errorf("%w: term %d of group %s, newest known is %d", rpc.ErrUnknown, term, id, g.term)
	}
	return nil
}
