package web

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
)

var failedDrill = api.Run{
	RunSummary: api.RunSummary{
		ID:               "0a1b2c3d",
		Plan:             "shop",
		Kind:             api.RunDrill,
		State:            api.RunKept,
		Result:           api.ResultFailed,
		Started:          time.Unix(1e9, 0),
		Ended:            time.Unix(1e9+400, 0),
		ObjectiveSeconds: 900,
	},
	Machines: []api.RunMachine{{
		PlanMachine: api.PlanMachine{Group: "a/main", Step: 1},
		GroupID:     "a",
		Result:      api.ResultFailed,
		Screenshot:  true,
		Results: []api.CheckResult{{
			Check:        "agent",
			Passed:       true,
			AfterSeconds: 41,
		}, {Check: "run true", Detail: "<script>from the guest</script>"}},
	}},
}

func (f *fake) Plans(context.Context) (api.PlanList, error) {
	groups := []api.PlanGroup{{Name: "a/main", ID: "a", Passed: api.Point{Time: time.Unix(1e9, 0)}}}
	for _, m := range f.machines.Items {
		if m.Plan == "shop" {
			groups = append(groups, api.PlanGroup{Name: m.Group, ID: m.GroupID})
		}
	}

	return api.PlanList{
		Unplanned: []string{"b/main"},
		Items: []api.PlanStatus{{PlanSummary: api.PlanSummary{
			Name:      "shop",
			LastDrill: &failedDrill.RunSummary,
			Groups:    groups,
			Readiness: api.Readiness{Checked: time.Unix(1e9, 0), Problems: []string{"Hypervisor kvm1 has no bridge br20."}},
		}}},
	}, nil
}

func (f *fake) Runs(_ context.Context, plan string) ([]api.Run, error) {
	if plan != "shop" {
		return nil, api.ErrNotFound
	}
	return []api.Run{failedDrill}, nil
}
