package alerts

import (
	"maps"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// Each problem of a pair fires its own rule, and the rule health does not repeat it.
func TestPairProblems(t *testing.T) {
	pair := &api.Pair{Problems: []api.Health{
		{State: api.HealthDegraded, Rule: api.RuleWitness, Reason: "no witness"},
		{State: api.HealthDegraded, Rule: api.RulePairSettings, Reason: "first"},
		{State: api.HealthDegraded, Rule: api.RulePairSettings, Reason: "second"},
	}}

	got := map[string]string{}
	for _, o := range Evaluate(&Facts{Status: api.Status{Health: pair.Health(), Pair: pair}}) {
		if o.Value > 0 {
			got[o.Rule] += o.Text
		}
	}

	if want := map[string]string{api.RuleWitness: "no witness", api.RulePairSettings: "first"}; !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The primary alerts for the disk of each member, and names it.
func TestCapacityCoversBothMembers(t *testing.T) {
	full := api.Space{Path: "/data", Uses: []string{api.SpaceData}, SizeBytes: 100 << 30, FreeBytes: 1 << 20}
	pair := &api.Pair{
		Members:  []api.PairMember{{Name: "gw1", Space: &full}, {Name: "gw2", Space: &full}},
		Problems: []api.Health{{State: api.HealthDegraded, Rule: api.RuleCapacity}},
	}

	got := map[string]string{}
	for _, o := range Evaluate(&Facts{Status: api.Status{Health: pair.Health(), Pair: pair, Space: []api.Space{full}}}) {
		if o.Rule == api.RuleCapacity && o.Value > 0.9 {
			got[o.Subject], _, _ = strings.Cut(o.Text, ",")
		}
	}

	if want := map[string]string{"/data": "on gw1", "gw2:/data": "on gw2"}; !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
