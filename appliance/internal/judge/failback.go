package judge

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// checkFailback reports the result of the home gateway's dry run. A failover would still work, so the machine's state stays as it is.
func (j *judgement) checkFailback() {
	expected := j.out.Protector != "" || j.out.Kind == ""
	if cause, advice, _ := strings.Cut(j.record.GetHome().GetFailbackObstacle(), "\n"); cause != "" && !j.out.Away && expected {
		j.add(finding{effect: effect{severity: api.SeverityWarning}, rule: api.RuleMachine, stopsPlan: true, action: advice,
			text: j.subject() + " cannot fail back to gateway " + j.record.GetHome().GetGateway() + ": " + cause})
	}
}
