package alerts

import (
	"maps"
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
