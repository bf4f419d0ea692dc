package metrics

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestPlanMetrics(t *testing.T) {
	now := time.Now()
	late := &api.RunSummary{
		Result:           api.ResultPassed,
		Started:          now.Add(-90 * time.Second),
		Ended:            now,
		ObjectiveSeconds: 60,
	}

	st := api.Status{
		Role: api.RoleProvider,
		Now:  now,
		Plans: []api.PlanSummary{
			{Name: "new"},
			{
				Name:      "shop",
				Readiness: api.Readiness{Checked: now},
				LastDrill: late,
				NextDrill: now.Add(-time.Minute),
				Groups:    []api.PlanGroup{{Passed: api.Point{Time: now.Add(-time.Minute)}}, {Passed: api.Point{Time: now.Add(-time.Hour)}}},
			},
		},
	}

	got := slices.DeleteFunc(strings.Split(string(exposed(t, st)), "\n"), func(line string) bool { return !strings.Contains(line, "{plan=") })
	want := []string{`weir_drill_duration_seconds{plan="shop"} 90`, `weir_drill_failed{plan="shop"} 1`, `weir_drill_overdue_seconds{plan="shop"} 60`,
		`weir_drill_passed_point_age_seconds{plan="shop"} 3600`, `weir_plan_ready{plan="new"} 0`, `weir_plan_ready{plan="shop"} 1`}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
