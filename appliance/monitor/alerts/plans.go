package alerts

import (
	"cmp"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// ObservePlans observes the readiness and the drills of the recovery plans.
func ObservePlans(st *api.Status) (out []Observation) {
	if st.Outage != nil { // the node's copy of the plans may be outdated, or not loaded yet
		return []Observation{unknownValue(api.RulePlanNotReady, ""), unknownValue(api.RuleDrillFailed, ""), unknownValue(api.RuleDrillOverdue, "")}
	}

	for _, p := range st.Plans {
		quotedName := shell.Word(p.Name)
		if problems := p.Readiness.Problems; len(problems) > 0 {
			cause := cmp.Or(p.Readiness.Cause, problems[0]) // a stored check may have no separate cause
			out = append(out, newObservation(api.RulePlanNotReady, p.Name, 1, fmt.Sprintf("recovery plan %s is %s: %s", p.Name, p.Readiness.Text(), cause),
				api.Step("remove the cause, then run on "+p.Node, "weir recovery check "+quotedName)))
		}

		if d := p.LastDrill; d != nil && (d.Result == api.ResultFailed || d.Late()) {
			what := "failed"
			if d.Result != api.ResultFailed {
				what = fmt.Sprintf("took %s, and its objective is %s", api.Age(d.Duration().Seconds()), api.Age(d.ObjectiveSeconds))
			}
			out = append(out, newObservation(api.RuleDrillFailed, p.Name, 1,
				fmt.Sprintf("the drill of plan %s at %s %s", p.Name, api.TimeText(d.Started), what),
				api.Step("to see why", "weir recovery report "+quotedName+" "+shell.Word(d.ID))))
		}

		if late := st.Now.Sub(p.NextDrill); !p.NextDrill.IsZero() && late > 0 {
			out = append(out, newObservation(api.RuleDrillOverdue, p.Name, late.Seconds(),
				fmt.Sprintf("the drill of plan %s was due at %s, and has not started", p.Name, api.TimeText(p.NextDrill)),
				api.Step("check that node "+p.Node+" is running, and that no earlier run is unfinished", "weir recovery show "+quotedName)))
		}
	}

	return out
}
