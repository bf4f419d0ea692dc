package alerts

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestAlertsOfSeveralGroups(t *testing.T) {
	degraded := func(why string) api.Health { return api.Health{State: api.HealthDegraded, Reason: why} }
	silent := &api.GatewayContact{Name: "gw", State: api.GatewaySilent}
	for name, c := range map[string]struct {
		status api.Status
		want   []string
	}{
		"one group's trouble hides no other's": {api.Status{
			Health: degraded("read-only"),
			Groups: []api.Group{
				{
					Name:        "a",
					Replication: "fenced",
					Health:      degraded("read-only"),
				}, {Name: "b", Health: degraded("a revert has stopped")}},
		},
			[]string{api.RuleReadOnly + " a", api.RuleHealth + " b"}},
		"one link": {api.Status{
			Health: degraded("cut"),
			Outage: &api.Outage{},
			Groups: []api.Group{
				{Name: "a", CutOff: true, Health: degraded("cut")}, {Name: "b", CutOff: true, Health: degraded("cut")}},
		},
			[]string{api.RuleProviders + " " + allGroups}},
		"one gateway": {api.Status{Groups: []api.Group{
			{
				Name:    "a",
				Gateway: silent,
				Volumes: []string{"v"},
			}, {
				Name:    "b",
				Gateway: silent,
				Volumes: []string{"w"},
			}}},
			[]string{api.RuleGatewaySilent + " gw"}},
	} {
		var got []string
		for _, o := range Evaluate(&Facts{Status: c.status}) {
			if o.Value >= 1 {
				got = append(got, o.Rule+" "+o.Subject)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
