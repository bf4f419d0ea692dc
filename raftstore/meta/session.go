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
		g = newGroup(m.Group, m.GroupName, s.keepLast, s.Members.IdealPlacement(m.Group))
		g.lock.minimum = s.minimum.days
		s.groups[m.Group] = g
		s.setRule(g, s.DefaultRule())
	}

	if m.GroupName != "" && m.GroupName != g.name {
		s.metadataVersion++
		g.name = m.GroupName
	}

	if g.recordOwner(m) || g.gateway != m.Gateway {
		s.metadataVersion++
	}

	g.gateway, g.gatewayName = m.Gateway, m.GatewayName
	g.term++
	return Result{Term: g.term, Changed: []ident.GroupID{m.Group}}
}

// Owner returns the ID and name of the gateway that owns a group, or zero values if there is no
// such group.
func (s *State) Owner(id ident.GroupID) (ident.UUID, string) {
	g := s.groups[id]
	if g == nil {
		return ident.UUID{}, ""
	}
	return g.gateway, g.gatewayName
}

// MayOpen checks that a gateway may open a session: it must expect this cluster, and must own the
// group or be taking it over. A group that was recovered without an owner (see RecoveryInput) has
// no owner to compare with. The errors are ErrForeign, ErrOwned, ErrNoQuorum
// and ErrBadRequest.
func (s *State) MayOpen(m *OpenSession) error {
	if m.Group.IsZero() || m.Gateway.IsZero() {
		return fmt.Errorf("%w: session of gateway %s for group %s", rpc.ErrBadRequest, m.Gateway, m.Group)
	}
	if s.Members.replicas == 0 || len(s.Members.nodes) == 0 {
		return fmt.Errorf("%w: the cluster has not been bootstrapped yet", rpc.ErrNoQuorum)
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

// RolledBack reports whether the State was rolled back to before m's gateway took over the group.
// That is the case if the State lists another owner, while m's gateway presents a term that the
// State has not yet granted, or has granted to that other owner.
func (s *State) RolledBack(m *OpenSession, term uint64) bool {
	g := s.groups[m.Group]
	return g != nil && !g.gateway.IsZero() && g.gateway != m.Gateway && term > 0 && term >= g.term
}

// MayContinue checks that a gateway's history leads to the group's head. known is the last point
// that the gateway knows to be committed, and sent is a point whose commit it may have sent. Both
// may be zero. term is the newest term that the gateway was granted. The errors are ErrHistory and
// ErrOtherGroup.
//
// A gateway that knows no point must not create a second group with the name of one of its existing
// groups unless apart is set, because it has most likely lost its data directory. If the State was
// rolled back, the gateway is ahead of the head. It may then continue, since nobody else has
// written.
func (s *State) MayContinue(m *OpenSession, known, sent ident.Point, apart bool, term uint64) error {
	g := s.groups[m.Group]
	switch {
	case g != nil && (g.head == known || g.head == sent && !sent.IsZero()):
		return nil
	case g != nil && (g.gateway == m.Gateway && term > g.term || (g.gateway == m.Gateway || g.gateway.IsZero()) && g.head.Behind(known)):
		return nil
	case g == nil && !known.IsZero() && s.groupWithSameName(m) == nil:
		return nil
	case g != nil:
		return fmt.Errorf("%w: group %s is at %s, the gateway knows %s as committed", rpc.ErrHistory, m.Group, g.head, known)
	case !known.IsZero():
		return fmt.Errorf("%w: the cluster does not know group %s, the gateway knows %s as committed", rpc.ErrHistory, m.Group, known)
	case apart:
		return nil
	}

	if other := s.groupWithSameName(m); other != nil {
		return fmt.Errorf("%w: group %s of gateway %s is at %s, this gateway's directory has a new group %s", rpc.ErrOtherGroup,
			other.id, other.gatewayName, other.head, m.Group)
	}

	return nil
}

// groupWithSameName returns another group that has the same group name and gateway name as m, or
// nil. If there are several, it picks the one with the newest point. It ignores retired machines,
// and groups whose volumes were all deleted or moved.
func (s *State) groupWithSameName(m *OpenSession) *group {
	var found *group
	for _, g := range s.groups {
		named := g.name == m.GroupName && g.gatewayName == m.GatewayName && m.GroupName != ""
		if named && g.id != m.Group && !g.HasNoVolumes() && !s.Retired(g.id) && (found == nil || g.headTime > found.headTime) {
			found = g
		}
	}
	return found
}

// CheckTerm returns nil if term is the group's current session term. It returns ErrStaleTerm for an
// older term, and ErrBadRequest for a term from before a recovery. It returns ErrUnknown for an
// unknown group, and also for a newer term, which means that this State is lagging.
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
