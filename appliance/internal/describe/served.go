package describe

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// Served reports whether a gateway of the standby site has taken a group of attached volumes, whose
// home is another gateway.
func Served(g *rpc.GroupStatus) bool {
	gateway := g.GetMachine().GetLive().GetGateway()
	return gateway != "" && gateway == g.GetGatewayName() && !HasLeft(g)
}

// HomeGroup returns the name that a group has at its home. A gateway that holds it elsewhere may
// have given it another one.
func HomeGroup(g *rpc.GroupStatus) string {
	if m := g.GetMachine(); m.GetLive() != nil {
		return cmp.Or(m.GetHome().GetGroup(), api.UnqualifiedName(g.GetName()))
	}
	return g.GetName()
}

// HomeName returns GATEWAY/GROUP for the home of a group.
func HomeName(g *rpc.GroupStatus) string { return HomeGateway(g) + "/" + HomeGroup(g) }

// ReturnsWithOthers reports whether g is one of several groups of its home gateway that the standby
// site serves. Advice then names that gateway, so that one failback returns all of them.
func ReturnsWithOthers(groups []*rpc.GroupStatus, g *rpc.GroupStatus) bool {
	isAway := func(x *rpc.GroupStatus) bool { return Served(x) && x.GetMachine().GetKind() == "" }
	return isAway(g) && slices.ContainsFunc(groups, func(other *rpc.GroupStatus) bool {
		return isAway(other) && HomeGateway(other) == HomeGateway(g) && !bytes.Equal(other.GetGroup(), g.GetGroup())
	})
}

// StandbyGateways returns the gateways that an operator has put into the site of a node.
func StandbyGateways(st *rpc.StatusReply, node string) (names []string) {
	var site string
	for _, h := range st.GetHosts() {
		if h.GetRole() == rights.Node && h.GetName() == node {
			site = h.GetSite()
		}
	}

	for _, h := range st.GetHosts() {
		if site != "" && h.GetRole() == rights.Gateway && h.GetSite() == site {
			names = append(names, h.GetName())
		}
	}

	return names
}

// GatewayGone reports whether the groups of a gateway show that it is stopped, unreachable or
// revoked.
func GatewayGone(groups []*rpc.GroupStatus, gateway string) bool {
	return slices.ContainsFunc(groups, func(g *rpc.GroupStatus) bool {
		gone := !api.Failover{Contact: g.GetContact().GetState()}.NeedsForce()
		return g.GetGatewayName() == gateway && gone && !g.GetContact().GetPolicy().GetRetired()
	})
}

// Withheld reports whether a gateway sees only the public part of a group, because it has no right
// to the group.
func Withheld(g *rpc.GroupStatus) bool {
	return g != nil && g.GetKept() == nil && g.GetMachine() == nil
}
