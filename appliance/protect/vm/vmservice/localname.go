package vmservice

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// localName returns the name under which this gateway has a group of the cluster, or would adopt
// it. The cluster shows the name that the group has at its present holder. The caller holds mu.
func (s *Service) localName(g *rpc.GroupStatus) string {
	if entry := s.entryOf(g); entry != nil {
		return entry.Name
	}

	for machine, a := range s.adoptions {
		if a.Group == groupID(g) {
			return machine
		}
	}

	for machine, guard := range s.guards {
		if guard.Group == groupID(g) {
			return machine
		}
	}

	return adoptedName(g, s.proc.CertName, s.nameInUse(api.UnqualifiedName(g.GetName())))
}

// nameInUse reports whether a name belongs to a group that has data or is about to get some. The
// caller holds mu.
func (s *Service) nameInUse(name string) bool {
	entry := s.groups.Named(name)
	return s.adoptions[name] != nil || s.active(name) != nil || (entry != nil && len(entry.Record.Get().Volumes) > 0)
}

// adoptedName returns the name for a group that is new to the gateway self. taken says that the
// gateway uses its unqualified name.
func adoptedName(g *rpc.GroupStatus, self string, taken bool) string {
	m, plain := g.GetMachine(), api.UnqualifiedName(g.GetName())
	atStandby := m.GetLive() != nil && m.GetHome().GetGateway() != self
	reserved := atStandby && m.GetName() != plain // for the machine of that name, which may arrive later
	switch {
	case g.GetGatewayName() == self:
		return g.GetName()
	case taken || reserved:
		return api.QualifiedName(plain, groupID(g).String())
	}
	return plain
}
