package nodehealth

import (
	"fmt"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/shell"
	"github.com/weirstor/weir/replicate/rpc"
)

// shortfall describes the most severe way in which a node lacks recovery points of a group.
func shortfall(node string, s *rpc.Shortfall) api.ClusterFault {
	f := api.ClusterFault{Kind: api.FaultNodeLacks, Node: node}
	of := func(points uint64) string {
		return english.Plural(int(points), "point", "") + " of group " + s.GetGroupName()
	}
	switch {
	case s.GetError() != "":
		f.Reason = fmt.Sprintf("provider node %s can not take in %s: %s", node, of(s.GetBehind()), s.GetError())
		f.Action = "start nodes that do not answer; if something is damaged, run weir scrub; it is tried again by itself"
	case s.GetBehind() > 0:
		f.Reason = fmt.Sprintf("provider node %s still has to copy %s from other nodes", node, of(s.GetBehind()))
		f.Action = "keep the other nodes running; it catches up by itself"
	case s.GetLost() > 0:
		f.Reason = fmt.Sprintf("no provider node stores %s; the oldest is %s", of(s.GetLost()), s.GetOldestLost())
		f.Action = "such a point can not be read: delete it with weir snapshot delete, or leave it to retention if it has no name"
	default:
		f.Reason = fmt.Sprintf("provider node %s lacks %s, so there is a copy less", node, of(s.GetPassed()))
		f.Action = "let a new node join, which copies all points; then: weir cluster remove " + shell.Word(node)
	}
	return f
}
