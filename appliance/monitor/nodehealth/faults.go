package nodehealth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Faults derives a cluster's faults from one node's status reply, the most severe first.
func Faults(st *rpc.StatusReply) []api.ClusterFault {
	var full, buckets, down, lacks []api.ClusterFault
	majority, lost := Majority(st)
	for _, n := range st.GetNodes() {
		name := n.GetName()
		if n.GetFull() {
			full = append(full, api.ClusterFault{
				Kind: api.FaultNodeFull,
				Node: name,
				Reason: fmt.Sprintf("the disk of provider node %s is full (%s free of %s, including the reserve that it keeps free): it stores no new points",
					name, humanize.IBytes(n.GetFreeBytes()), humanize.IBytes(n.GetDiskBytes())),
				Action: SpaceAction(st, name),
			})
		}

		if text := n.GetBucketError(); text != "" {
			buckets = append(buckets, api.ClusterFault{
				Kind:   api.FaultBucket,
				Node:   name,
				Reason: fmt.Sprintf("provider node %s cannot use the bucket: %s", name, text),
				Action: n.GetBucketAdvice(),
			})
		}

		for _, s := range n.GetShortfalls() {
			f := shortfall(name, s)
			if !slices.ContainsFunc(lacks, func(o api.ClusterFault) bool { return o.Reason == f.Reason }) { // every node reports the same lost points
				lacks = append(lacks, f)
			}
		}

		if !n.GetReachable() && !lost {
			down = append(down, api.ClusterFault{
				Kind:   api.FaultNodeDown,
				Node:   name,
				Reason: "provider node " + name + " is unreachable",
				Action: api.Step("start it again; if its computer is lost, run on a provider node", "weir cluster replace "+shell.Word(name)),
			})
		}
	}

	if lost {
		return slices.Concat([]api.ClusterFault{majority}, full, buckets, lacks)
	}
	return slices.Concat(down, full, buckets, lacks)
}

// Majority reports whether the cluster has lost its quorum, and describes that fault. Without a
// quorum, the cluster cannot even remove the unreachable nodes.
func Majority(st *rpc.StatusReply) (fault api.ClusterFault, lost bool) {
	var unreachable []string
	voters := 0
	for _, n := range st.GetNodes() {
		if n.GetVoter() {
			voters++
			if !n.GetReachable() {
				unreachable = append(unreachable, n.GetName())
			}
		}
	}

	if len(unreachable) == 0 || voters-len(unreachable) > voters/2 || st.GetLeader() != "" {
		return fault, false
	}

	reason := fmt.Sprintf("the provider cluster has lost its majority and accepts no new points: node %s cannot reach %s",
		st.GetNode(), strings.Join(unreachable, ", "))
	if slices.ContainsFunc(st.GetGroups(), func(g *rpc.GroupStatus) bool { return g.GetVerified().GetEnd() != g.GetHead().GetEnd() }) {
		reason += "; it has not stored all committed points yet, and a recovery now would leave those out"
	}

	return api.ClusterFault{
		Kind:   api.FaultMajority,
		Node:   st.GetNode(),
		Reason: reason,
		Action: api.Step("start the unreachable nodes; only if they are permanently lost, stop "+st.GetNode()+" and run there", "weir provider recover --force"),
	}, true
}

// Removed returns the health of a process whose node was removed from its cluster.
func Removed(role api.Role, node string) api.Health {
	reason := "node " + node + " was removed from its cluster: it receives no new points, and its data is out of date"
	if role == api.RoleAll {
		return api.Health{
			State:  api.HealthDegraded,
			Reason: reason,
			Action: api.Step("stop this daemon, and start a gateway on the same data directory", "weir gateway --data DIR"),
		}
	}

	return api.Health{
		State:  api.HealthFailed,
		Reason: reason,
		Action: api.Steps(api.Step("stop it; to use the computer again, empty its data directory and create a token on a member", "weir cluster token --role node"),
			api.Step("then join from this computer", "weir cluster join TOKEN")),
	}
}
