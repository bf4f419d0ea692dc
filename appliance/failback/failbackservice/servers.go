package failbackservice

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// awaitsAdoption reports whether a VM or a physical server has moved to the disks of a node, and no
// gateway has taken it since.
func awaitsAdoption(g *rpc.GroupStatus, node string) bool {
	m := g.GetMachine()
	runsAsVM := m.GetKind() == api.SourceVM || m.GetKind() == api.SourceServer
	return runsAsVM && m.GetLive().GetNode() == node && describe.HasLeft(g)
}

// hasReturned reports whether a physical server has come home from a node, and a gateway at the
// node's site has given its copy up.
func hasReturned(g *rpc.GroupStatus, node, gateway string) bool {
	m := g.GetMachine()
	wasHere := slices.ContainsFunc(m.GetFormer(), func(p *rpc.MachinePlace) bool { return p.GetNode() == node })
	involved := gateway == g.GetGatewayName() || gateway == m.GetHome().GetGateway() || m.SightingBy(gateway) != nil
	return m.GetKind() == api.SourceServer && !describe.Away(g) && wasHere && !involved
}

// isOffOnClone reports whether the protected copy of a physical server was shut down while it used
// a clone of a node.
func isOffOnClone(g *rpc.GroupStatus, node string) bool {
	live := g.GetMachine().GetLive()
	off := !live.GetRunning() && live.GetOutage() == ""
	return g.GetMachine().GetKind() == api.SourceServer && protectorOf(g) != "" && live.GetNode() == node && live.GetClone() != "" && off
}

const serverPoll = 2 * time.Second

// assistServers does the node's part in the return of physical servers, for which no failback is
// recorded. It makes a copy readable for its last round, and afterwards ends the grants of
// grantFailedOver.
func (n nodeTasks) assistServers(ctx context.Context) {
	type grant struct{ group, gateway string }
	due := map[grant]bool{} // the server was seen at this node, so that an operator's later grant is left alone
	for backoff.Sleep(ctx, serverPoll) == nil {
		st, _, _ := n.Cluster.Latest()
		gateways := describe.StandbyGateways(st, n.Proc.CertName)
		for _, g := range st.GetGroups() {
			if isOffOnClone(g, n.Proc.CertName) {
				if _, err := n.useFilledDisks(ctx, g.GetMachine().GetLive()); err != nil {
					n.Proc.Log.Debug("cannot give a domain the disks that its clone has filled", "machine", g.GetName(), "err", err)
				}
			}

			for _, gateway := range gateways {
				key := grant{describe.UUID(g.GetGroup()), gateway}
				if m := g.GetMachine(); m.GetKind() == api.SourceServer && m.GetLive().GetNode() == n.Proc.CertName {
					due[key] = true
				} else if due[key] && hasReturned(g, n.Proc.CertName, gateway) && n.grant(ctx, key.group, gateway, false) == nil {
					delete(due, key)
				}
			}
		}
	}
}
