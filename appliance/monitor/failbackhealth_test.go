package monitor

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestReadOnlyGroupsHaveTheStepOfTheirFailback(t *testing.T) {
	readOnly := api.Health{State: api.HealthDegraded, Rule: api.RuleReadOnly, Reason: "failed over", Action: "start one"}
	run := api.FailbackRun{
		FailbackScope: api.FailbackScope{Machine: "gw1"},
		Machines:      []api.FailbackMachine{{Name: "gw1-a", GroupID: "a", Home: "gw1", Served: true}},
	}

	for action, want := range map[string]string{"authorize it": "authorize it", "": "weir failback gw1 --status"} {
		run.Action = action
		runs := []api.FailbackRun{run}
		groups := []api.Group{{ID: "a", Name: "a", Health: readOnly}, {ID: "b", Name: "b", Health: readOnly}}
		adviseFailbacks(groups, runs)

		if !strings.HasSuffix(groups[0].Health.Action, want) || groups[1].Health != readOnly {
			t.Errorf("the groups have %+v and %+v", groups[0].Health, groups[1].Health)
		}
		if h := explainReadOnly(readOnly, groups[:1], runs); !strings.HasSuffix(h.Action, want) {
			t.Errorf("the gateway has %+v, want %q", h, want)
		}
		if h := explainReadOnly(readOnly, groups, runs); h.Action != readOnly.Action || h.Reason != "group b: failed over" {
			t.Errorf("the group that no failback returns is not reported: %+v", h)
		}
	}
}
