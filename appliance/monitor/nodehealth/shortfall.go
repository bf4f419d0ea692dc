package nodehealth

import (
	"fmt"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// shortfall describes the most severe way in which a node lacks recovery points of a group.
func shortfall(node string, s *rpc.Shortfall) api.ClusterFault {
	f := api.ClusterFault{Kind: api.FaultNodeLacks, Node: node}
	of := func(points uint64) string {
		return english.Plural(int(points), "point", "") + " of group " + s.GetGroupName()
	}

	switch {
	case s.GetError() != "":
		f.Reason = fmt.Sprintf("provider node %s cannot ingest %s: %s", node, of(s.GetBehind()), s.GetError())
		f.Action = api.Step("the node retries automatically; start any unreachable nodes, and to repair damage", "weir scrub")
	case s.GetBehind() > 0:
		f.Reason = fmt.Sprintf("provider node %s still has to copy %s from other nodes", node, of(s.GetBehind()))
		f.Action = "keep the other nodes running; the node catches up automatically"
	case s.GetLost() > 0:
		f.Reason = fmt.Sprintf("no provider node stores %s; the oldest is %s", of(s.GetLost()), s.GetOldestLost())
		f.Action = api.Step("these points cannot be read; retention removes those without a name, and to delete a snapshot", "weir snapshot delete VOLUME@NAME")
	default:
		f.Reason = fmt.Sprintf("provider node %s lacks %s, which therefore have one copy fewer", node, of(s.GetPassed()))
		f.Action = api.Step("the node copies them if the other nodes are running; if it cannot, add a new node, and then remove this one", "weir cluster remove "+shell.Word(node))
	}

	return f
}
