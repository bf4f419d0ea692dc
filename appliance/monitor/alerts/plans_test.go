package alerts

import (
	"maps"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestPlanAlerts(t *testing.T) {
	now := time.Now()
	drill := func(result string, took time.Duration) *api.RunSummary {
		return &api.RunSummary{Result: result, Started: now, Ended: now.Add(took), ObjectiveSeconds: 60}
	}

	f := &Facts{Status: api.Status{
		Now:    now,
		Health: api.Health{State: api.HealthDegraded},
		Plans: []api.PlanSummary{
			{Name: "good", LastDrill: drill(api.ResultPassed, time.Minute), NextDrill: now.Add(time.Hour)},
			{Name: "slow", LastDrill: drill(api.ResultPassed, time.Hour)},
			{
				Name:      "bad",
				LastDrill: drill(api.ResultFailed, time.Second),
				NextDrill: now.Add(-2 * time.Hour),
				Readiness: api.Readiness{Problems: []string{"no bridge"}},
			},
		},
	}}

	got := map[string]float64{}
	for _, o := range Evaluate(f) {
		got[o.Rule+" "+o.Subject] = o.Value
	}

	// A failed drill does not explain degraded health.
	want := map[string]float64{
		"drill_failed slow":  1,
		"drill_failed bad":   1,
		"drill_overdue bad":  7200,
		"plan_not_ready bad": 1,
		"health system":      1,
	}

	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
