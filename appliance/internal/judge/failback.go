package judge

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
)

// checkFailback reports the result of the home gateway's dry run. A failover would still work, so
// the machine's state stays as it is.
func (j *judgement) checkFailback() {
	expected := j.out.Protector != "" || j.out.Kind == ""
	if cause, advice, _ := strings.Cut(j.record.GetHome().GetFailbackObstacle(), "\n"); cause != "" && !j.out.Away && expected {
		j.add(finding{
			effect:    effect{severity: api.SeverityWarning},
			rule:      api.RuleMachine,
			stopsPlan: true,
			action:    advice,
			text:      j.subject() + " cannot fail back to gateway " + j.record.GetHome().GetGateway() + ": " + cause,
		})
	}
}

// checkServed reminds of a group that is away from its home, although it is protected and so raises
// no alert.
func (j *judgement) checkServed() {
	if describe.Served(j.Cluster) && j.Group.Elsewhere == nil && j.Operation.Name == "" {
		purpose := "to bring it home"
		if j.ReturnsWithOthers {
			purpose = "to bring all volumes of " + describe.HomeGateway(j.Cluster) + " home"
		}

		j.report(effect{severity: api.SeverityNotice}, api.RuleMachine,
			"gateway "+j.Cluster.GetGatewayName()+" serves group "+describe.HomeName(j.Cluster)+" at the standby site",
			api.Step(purpose+", run on "+j.out.Live.Where(), j.recoveryCommand("failback")))
	}
}
