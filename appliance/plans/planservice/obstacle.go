package planservice

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// obstacleOf returns why an unfinished run does not proceed, as an api.Obstacle, or "". failure is
// the error of its worker at this node.
func obstacleOf(r api.RunSummary, failure error, st *rpc.StatusReply) string {
	if failure != nil {
		problem := api.ProblemOf(failure)
		advice := "node " + r.Node + " keeps trying, and continues when you have removed the cause"
		if problem.Action != "" {
			advice = api.Steps(problem.Action, advice)
		}
		return api.Obstacle(problem.Cause(), advice)
	}

	if !slices.ContainsFunc(st.GetNodes(), func(n *rpc.NodeStatus) bool { return n.GetName() == r.Node && !n.GetReachable() }) {
		return ""
	}

	advice := "start that node, and the " + r.Kind + " continues"
	if r.Kind != api.RunDrill {
		advice = api.Steps(advice, api.Step("if it is lost, make sure that its machines are off, and run on another node that has a hypervisor",
			"weir failover --plan "+shell.Word(r.Plan)+" --force"))
	}

	return api.Obstacle("node "+r.Node+", which executes it, is unreachable", advice)
}
