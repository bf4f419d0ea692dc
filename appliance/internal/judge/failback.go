package judge

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// checkFailback reports the result of the home gateway's dry run. A failover would still work, so the machine's state stays as it is.
func (j *judgement) checkFailback() {
	if cause, advice, _ := strings.Cut(j.record.GetHome().GetFailbackObstacle(), "\n"); cause != "" && !j.out.Away && j.out.Protector != "" {
		j.add(finding{effect: effect{severity: api.SeverityWarning}, rule: api.RuleMachine, stopsPlan: true, action: advice,
			text: "machine " + j.out.Name + " cannot fail back to gateway " + j.record.GetHome().GetGateway() + ": " + cause})
	}
}
