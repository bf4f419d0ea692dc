package describe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// SiteRisk returns degraded health if the loss of the site of one of the gateways would end the
// cluster's majority, and otherwise nil. The gateways without a site count as one site.
func SiteRisk(st *rpc.StatusReply, gateways []string) *api.Health {
	hosts := map[[2]string]*rpc.HostRecord{}
	for _, h := range st.GetHosts() {
		hosts[[2]string{h.GetRole(), h.GetName()}] = h
	}

	var voters, unplaced []string
	for _, n := range st.GetNodes() {
		if n.GetVoter() {
			voters = append(voters, n.GetName())
		}
	}

	hostnames := map[string][]string{} // of the gateways, by site
	for _, name := range slices.Compact(slices.Sorted(slices.Values(gateways))) {
		gateway := hosts[[2]string{rights.Gateway, name}]
		site, lost, stated := gateway.GetSite(), []string(nil), false
		hostnames[site], unplaced = append(hostnames[site], gateway.GetHostname()), nil
		for _, voter := range voters {
			node := hosts[[2]string{rights.Node, voter}]
			switch {
			case node.GetSite() == "":
				if unplaced = append(unplaced, voter); node.GetHostname() != "" && slices.Contains(hostnames[site], node.GetHostname()) {
					lost = append(lost, voter)
				}
			case node.GetSite() == site:
				lost, stated = append(lost, voter), true
			}
		}

		// If all nodes have a gateway's host name, this is a test on one computer, or the names say
		// nothing.
		if len(lost) > 0 && 2*len(lost) >= len(voters) && (stated || len(lost) < len(voters)) {
			return siteRisk(fmt.Sprintf("the cluster needs %s %s at the site of gateway %s for its majority, so a failover would be refused after the loss of that site",
				english.PluralWord(len(lost), "node", ""), strings.Join(lost, ", "), name),
				api.Step("add nodes at the standby site, or remove those at the source site", "weir cluster remove "+shell.Word(lost[0])))
		}
	}

	if len(voters) != 2 || len(unplaced) == 0 {
		return nil
	}

	return siteRisk("the cluster needs both of its nodes for its majority, so a failover would be refused if one of them is lost with the source site",
		api.Steps("add a third node at the standby site, or remove a node that is at the source site",
			api.Step("if both are at the standby site", shell.Join("weir", "cluster", "site", "standby", "--node", voters[0], "--node", voters[1]))))
}

// OneComputer reports whether one computer has a group's gateway, all its replicas and its
// standby disks. A host name alone proves nothing, because cloned systems share it, so the
// gateway and the nodes must also be in one site. Only a node's status has these records.
func OneComputer(st *rpc.StatusReply, g *rpc.GroupStatus, disks []*rpc.DiskStatus) bool {
	host := func(role, name string) *rpc.HostRecord {
		i := slices.IndexFunc(st.GetHosts(), func(h *rpc.HostRecord) bool { return h.GetRole() == role && h.GetName() == name })
		if i < 0 {
			return nil
		}
		return st.GetHosts()[i]
	}

	gateway := host(rights.Gateway, g.GetGatewayName())
	if gateway.GetSite() == "" || len(g.GetReplicas()) == 0 || HasExportedDisk(disks) {
		return false
	}

	nodes := slices.Clone(g.GetReplicas())
	for _, d := range disks {
		nodes = append(nodes, d.GetDisk().GetNode())
	}
	for _, name := range nodes {
		if node := host(rights.Node, name); node.GetSite() != gateway.GetSite() || node.GetHostname() != gateway.GetHostname() {
			return false
		}
	}
	return true
}

// HasExportedDisk reports whether one of the standby disks is an NBD export, which another computer
// may serve.
func HasExportedDisk(disks []*rpc.DiskStatus) bool {
	return slices.ContainsFunc(disks, func(d *rpc.DiskStatus) bool { return d.GetDisk().GetKind() == "nbd" })
}

func siteRisk(reason, action string) *api.Health {
	return &api.Health{State: api.HealthDegraded, Rule: api.RuleSiteMajority, Reason: reason, Action: action}
}
