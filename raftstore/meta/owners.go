package meta

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// MaxFormer bounds the gateways that a group remembers beside its owner.
const MaxFormer = 16

// owners is what a group remembers of changing hands.
//
// Every node works it out from the sessions in its log, also from those that an earlier build has granted. Nodes whose logs begin
// at different entries may differ in it until a SetOwners makes it the same on all. Until then it is in no snapshot, which members
// of that build would have to read, and no command depends on it.
type owners struct {
	founder string   // the gateway that began the group; "": its owner
	former  []string // have owned it, or were granted it; the oldest first. Replaced, never changed in place
	cutOver uint64   // number of the head at which its owner cut it over; 0: none
	agreed  bool
}

func (h owners) empty() bool { return h.founder == "" && len(h.former) == 0 && h.cutOver == 0 }

// kept is h as it is noted for a recovery, after which there is one node, and no other to agree with.
func (h owners) kept() owners {
	h.agreed = !h.empty()
	return h
}

// pass takes note of a session that is about to be granted, and reports whether that changed anything. A cutover is known by
// its form: the owner takes the group, by name, for another ID. The way back looks the same, but begins with a group that was left.
func (g *group) pass(m *OpenSession) bool {
	h, other := &g.owners, g.gatewayName != m.GatewayName
	if g.gateway.IsZero() || !other && g.gateway == m.Gateway && (m.Takeover || h.cutOver == 0) {
		return false
	}
	cutOver := !other && m.Takeover && m.GroupName != "" && !g.left()
	if h.cutOver = 0; cutOver {
		h.cutOver = g.numbers
	}
	if other {
		if h.founder == "" {
			h.founder = g.gatewayName
		}
		h.former = append(without(h.former, g.gatewayName, m.GatewayName), g.gatewayName)
		h.former = h.former[max(0, len(h.former)-MaxFormer):]
	}
	return true
}

func without(names []string, drop ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return slices.Contains(drop, n) })
}

func (g *group) left() bool {
	return g.gateway.IsZero() || g.owners.cutOver != 0 && g.owners.cutOver == g.numbers ||
		g.gateway == chain.FailedOver(g.id) || chain.HandedOver(g.head, g.gateway)
}

// Left reports whether no gateway writes to a group: it was cut over, handed over, failed over, or recovered without its owner.
func (s *State) Left(id ident.GroupID) bool {
	g := s.groups[id]
	return g != nil && g.left()
}

// HasOwned reports whether a gateway owns a group, has owned it, or was granted it.
func (s *State) HasOwned(id ident.GroupID, gateway string) bool {
	g := s.groups[id]
	return g != nil && (g.gatewayName == gateway || slices.Contains(g.owners.former, gateway))
}

// OwnedBy lists the groups of which HasOwned is true.
func (s *State) OwnedBy(gateway string) []Group {
	return slices.DeleteFunc(s.Groups(), func(g Group) bool { return !s.HasOwned(g.ID, gateway) })
}

// Standby reports whether a gateway has begun no group that has, or had, a point.
func (s *State) Standby(gateway string) bool {
	for _, g := range s.groups {
		if g.founder() == gateway {
			return false
		}
	}
	return !slices.Contains(slices.Collect(maps.Values(s.deleted)), gateway)
}

// SetOwners says who has owned a group. It is refused when a session was granted since Term.
type SetOwners struct {
	Group   ident.GroupID
	Term    uint64
	Founder string
	Former  []string
	CutOver uint64
}

func (*SetOwners) Kind() Kind { return KindSetOwners }

func (m *SetOwners) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uvarint(&m.Term)
	c.text(&m.Founder, MaxTextBytes)
	codeNames(c, &m.Former)
	c.uvarint(&m.CutOver)
}

func (m *SetOwners) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	switch {
	case err != nil:
		return Result{Err: err}
	case g.term != m.Term:
		return refuse(rpc.ErrInUse, "group %s got another session meanwhile; try again", m.Group)
	case len(m.Former) > MaxFormer:
		return refuse(rpc.ErrInUse, "a group is open to at most %d gateways beside its holder; withdraw it from one", MaxFormer)
	}
	g.owners = m.owners()
	s.described++
	return Result{}
}

func (m *SetOwners) owners() owners {
	return owners{founder: m.Founder, former: m.Former, cutOver: m.CutOver, agreed: true}
}

func (g *group) setOwners() *SetOwners {
	return &SetOwners{Group: g.id, Term: g.term, Founder: g.owners.founder, Former: g.owners.former, CutOver: g.owners.cutOver}
}

// OwnersToAgree returns the commands that make lasting what this State has worked out.
func (s *State) OwnersToAgree() (cmds []Command) {
	for _, g := range s.groups {
		if !g.owners.agreed && !g.owners.empty() {
			cmds = append(cmds, g.setOwners())
		}
	}
	return cmds
}

// Grant returns the command that has a gateway count as one that has owned a group, or with withdraw as one that has not.
func (s *State) Grant(id ident.GroupID, gateway string, withdraw bool) (*SetOwners, error) {
	g, err := s.group(id)
	switch {
	case err != nil:
		return nil, err
	case g.gatewayName == gateway:
		return nil, refuse(rpc.ErrInUse, "gateway %s holds the group", gateway).Err
	case withdraw && !s.HasOwned(id, gateway):
		return nil, refuse(rpc.ErrUnknown, "gateway %s has no right to the group", gateway).Err
	}
	cmd := g.setOwners()
	if cmd.Former = without(cmd.Former, gateway); !withdraw {
		cmd.Former = append(cmd.Former, gateway)
	}
	return cmd, nil
}

// owners reads the record of a group's owners.
func (b *builder) owners(c *coder) {
	var m SetOwners
	m.code(c)
	if b.g == nil || b.g.id != m.Group {
		c.fail("holders of group %s outside of it", m.Group)
		return
	}
	b.g.owners = m.owners()
}

// founder is the gateway that began the group; "" while it has no point.
func (g *group) founder() string {
	if g.head.IsZero() {
		return ""
	}
	return cmp.Or(g.owners.founder, g.gatewayName)
}
