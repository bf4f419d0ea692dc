package meta

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// MaxFormer is the maximum number of gateways that a group remembers besides its current owner.
const MaxFormer = 16

// owners is the ownership history of a group.
//
// Every node derives it from the sessions in its log, including sessions granted by an older build.
// Nodes whose logs start at different entries may therefore disagree until a SetOwners command sets
// the same value on all of them. Until then no command depends on it, and it is left out of
// snapshots, which older builds must still be able to read.
type owners struct {
	founder string   // the gateway that created the group; "" means the current owner
	former  []string // former owners and gateways granted access; oldest first, copy-on-write
	cutOver uint64   // the head's number when the owner cut the group over; 0 if it did not
	agreed  bool
}

func (h owners) empty() bool { return h.founder == "" && len(h.former) == 0 && h.cutOver == 0 }

// kept returns h in the form that is saved for a recovery. It is marked as agreed, because a
// recovered cluster has only one node.
func (h owners) kept() owners {
	h.agreed = !h.empty()
	return h
}

// recordOwner updates the ownership history for a session that is about to be granted, and reports
// whether it changed. A cutover is recognized by its shape: the owner takes over the group, naming
// it, under a different gateway ID. A failback has the same shape, but starts from a group for
// which left is true.
func (g *group) recordOwner(m *OpenSession) bool {
	h, other := &g.owners, g.gatewayName != m.GatewayName
	if g.gateway.IsZero() || !other && g.gateway == m.Gateway && (m.Takeover || h.cutOver == 0) {
		return false
	}

	cutOver := !other && m.Takeover && m.GroupName != "" && !g.ownerless()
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

func (g *group) ownerless() bool {
	return g.gateway.IsZero() || g.owners.cutOver != 0 && g.owners.cutOver == g.numbers ||
		g.gateway == chain.FailedOver(g.id) || chain.HandedOver(g.head, g.gateway)
}

// HasNoWriter reports whether no gateway writes to a group: it was cut over, handed over, failed
// over, or recovered without its owner.
func (s *State) HasNoWriter(id ident.GroupID) bool {
	g := s.groups[id]
	return g != nil && g.ownerless()
}

// HasOwned reports whether a gateway owns a group, owned it earlier, or was granted access to it.
func (s *State) HasOwned(id ident.GroupID, gateway string) bool {
	g := s.groups[id]
	return g != nil && (g.gatewayName == gateway || slices.Contains(g.owners.former, gateway))
}

// OwnedBy returns the groups for which HasOwned is true.
func (s *State) OwnedBy(gateway string) []Group {
	return slices.DeleteFunc(s.Groups(), func(g Group) bool { return !s.HasOwned(g.ID, gateway) })
}

// SetOwners sets the ownership history of a group. It is rejected if a session has been granted
// since Term.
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
		return refuse(rpc.ErrInUse, "a group can be granted to at most %d gateways besides its owner; revoke one grant", MaxFormer)
	}

	g.owners = m.owners()
	s.metadataVersion++
	return Result{}
}

func (m *SetOwners) owners() owners {
	return owners{founder: m.Founder, former: m.Former, cutOver: m.CutOver, agreed: true}
}

func (g *group) setOwners() *SetOwners {
	return &SetOwners{
		Group:   g.id,
		Term:    g.term,
		Founder: g.owners.founder,
		Former:  g.owners.former,
		CutOver: g.owners.cutOver,
	}
}

// UnsavedOwners returns the commands that persist the ownership histories that this State has only
// derived locally.
func (s *State) UnsavedOwners() (cmds []Command) {
	for _, g := range s.groups {
		if !g.owners.agreed && !g.owners.empty() {
			cmds = append(cmds, g.setOwners())
		}
	}
	return cmds
}

// Grant returns the command that adds a gateway to a group's former owners or, if withdraw is set,
// removes it.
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
		c.fail("the list of holders of group %s is outside that group's records", m.Group)
		return
	}
	b.g.owners = m.owners()
}

// founder returns the gateway that created the group, or "" while the group has no point.
func (g *group) founder() string {
	if g.head.IsZero() {
		return ""
	}
	return cmp.Or(g.owners.founder, g.gatewayName)
}
