package judge

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// checkClock reports a lasting difference between the clocks of the group's gateway and the
// cluster's leader. Weir cannot know which of them is right.
func (j *judgement) checkClock() {
	ahead := time.Duration(j.Cluster.GetContact().GetClockAheadSeconds()) * time.Second
	if ahead == 0 || j.Group.GatewayMissed() {
		return
	}

	// Only the leader knows whether its clock was set back while it was running.
	direction, exception := "ahead of", ", or keep the former time if a running node's clock was set back"
	if ahead < 0 {
		direction, exception = "behind", ""
	}

	j.add(finding{
		effect: effect{severity: api.SeverityNotice},
		text: fmt.Sprintf("the clock of gateway %s is %s %s the cluster's; its recovery points get the cluster's time%s",
			j.Cluster.GetGatewayName(), ahead.Abs(), direction, exception),
		action: api.Step("synchronise the clocks; to find the wrong one, run on the gateway and on each node", "timedatectl"),
	})
}
