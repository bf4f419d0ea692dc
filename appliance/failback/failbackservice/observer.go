package failbackservice

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/rpc"
)

// observer is the failback.Observer of a node. Its texts contain no ages, because each change is
// sent to the gateways.
type observer struct{ cluster *cluster.Client }

func (o observer) Absence(daemon failback.Caller) string {
	if daemon.Node {
		st, _, _ := o.cluster.Latest()
		if slices.ContainsFunc(st.GetNodes(), func(n *rpc.NodeStatus) bool { return n.GetName() == daemon.Name && !n.GetReachable() }) {
			return "is unreachable"
		}
		return ""
	}

	switch o.cluster.LocalNode.KnownContact(daemon.Name).State {
	case contact.Unreachable:
		return "is unreachable"
	case contact.Stopped:
		return "was stopped"
	}

	return ""
}

// group returns nil if the cached status lacks the group.
func (o observer) group(group string) *rpc.GroupStatus {
	id, _ := groupID(group)           // no group has an invalid ID
	g, _, _ := o.cluster.LatestOf(id) // the status reports a cluster that does not answer
	return g
}

func (o observer) Holder(group string) string {
	if g := o.group(group); !describe.HasLeft(g) {
		return g.GetGatewayName()
	}
	return ""
}

func (o observer) Refusal(group string) string {
	st, _, _ := o.cluster.Latest()
	switch g := o.group(group); {
	case g == nil:
	case describe.LacksSpace(st, g):
		return api.Obstacle("the provider accepts no new recovery points, because its disk is full", api.FullNodeAction)
	case describe.Quota(g).Full:
		return api.Obstacle("the provider accepts no new recovery points, because the group has reached its quota", api.QuotaAction(describe.GroupName(g)))
	case g.GetStalled() != nil:
		return api.Obstacle("the newest recovery points cannot be read, because "+g.GetStalled().StallCause(), "remove that cause; the nodes keep trying")
	case g.GetStuck() != nil:
		return api.Obstacle("the newest recovery points cannot be read, because data at the provider is damaged",
			api.Step("check the disks of the provider nodes; to repair the data from other nodes", "weir scrub"))
	}

	return ""
}
