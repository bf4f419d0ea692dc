package judge

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/target/shell"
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

// checkServed reminds of a group that is away from its home, which raises no alert.
func (j *judgement) checkServed() {
	if !describe.Served(j.Cluster) || j.Group.Elsewhere != nil || j.Operation.Name != "" {
		return
	}

	home, there := describe.HomeGateway(j.Cluster), ", run on "+j.out.Live.Where()
	purpose := "to bring it home"
	if j.ReturnsWithOthers {
		purpose = "to bring all volumes of " + home + " home"
	}

	var steps []string
	if j.out.Live.Planned || j.HomeRevoked {
		steps = append(steps, api.Step("to keep the volumes here for good"+there, api.FinishCommand(home)))
	}
	if !j.HomeRevoked {
		steps = append(steps, api.Step(purpose+there, j.recoveryCommand("failback")))
	}

	j.report(effect{severity: api.SeverityNotice}, api.RuleMachine,
		"gateway "+j.Cluster.GetGatewayName()+" serves group "+describe.HomeName(j.Cluster)+" at the standby site", api.Steps(steps...))
}

// checkOneComputer reports a group that has no copy on another computer. That raises an alert unless
// the operator has chosen it, or the group is expected to return to its home.
func (j *judgement) checkOneComputer() {
	j.out.Recovery.OneComputer = j.OneComputer
	mayReturn := j.out.Away && !j.HomeRevoked
	if !j.OneComputer || j.Standalone || j.Standby == api.StandbyNone || mayReturn {
		return
	}

	accept := api.Step("if the data needs no other copy"+onGateway(j.Group), "weir group standby none "+shell.Word(j.Group.Name))
	j.report(movedAway, api.RuleUnprotected, api.OneComputerText(j.subject()), api.Steps(api.OneComputerAdvice, accept))
}
