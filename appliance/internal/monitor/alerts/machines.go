package alerts

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// observeMachine observes a protected machine that gets no new recovery points, or has warnings. RuleLag reports a point that is too old.
func observeMachine(g api.Group) []Observation {
	p := g.Protection
	if p == nil || !p.Failing() && len(p.Warnings) == 0 {
		return nil
	}
	advice := "its recovery points are not affected; for details"
	if len(p.Suspect) > 0 {
		advice = "for details, and the recovery points that may be wrong"
	}
	return []Observation{{RuleMachine, g.Name, 1, "machine " + p.Machine + ": " + strings.Join(p.Problems(), "; "),
		api.Step(advice, "weir protect show "+shell.Word(p.Machine))}}
}
