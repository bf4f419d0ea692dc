package api

import (
	"slices"
	"testing"
)

func TestMissedGatewayOffersItsPlans(t *testing.T) {
	m := MissedGateway{{ID: "1", Gateway: &GatewayContact{Name: "gw1"}}, {ID: "2", Gateway: &GatewayContact{Name: "gw1"}}}
	plans := []PlanSummary{{Name: "mail", Groups: []PlanGroup{{ID: "3"}}}, {Name: "shop", Groups: []PlanGroup{{ID: "4"}, {ID: "2"}}}}
	var commands []string
	for _, line := range AdviceLines(m.Action(plans)) {
		if line.Command {
			commands = append(commands, line.Text)
		}
	}

	want := []string{"weir failover --plan shop", "weir failover gw1 --serve", "weir failover gw1 --dry-run", "weir failover gw1", "weir cluster revoke gw1"}
	if !slices.Equal(commands, want) {
		t.Errorf("the commands are %q, want %q", commands, want)
	}
}
