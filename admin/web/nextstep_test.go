package web

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestNextSteps(t *testing.T) {
	pointsOnly := func(st *api.Status) {
		st.Disks, st.Groups[0].Recovery = nil, api.Recovery{State: api.RecoveryPointsOnly, Lacking: []string{"vm0"}}
	}

	for name, c := range map[string]struct {
		role   api.Role
		change func(*api.Status)
		want   nextSteps
	}{
		"new node":         {api.RoleProvider, func(st *api.Status) { st.Groups, st.Volumes = nil, nil }, nextSteps{Gateway: "p1:7000"}},
		"outage":           {api.RoleProvider, func(st *api.Status) { st.Groups, st.Volumes, st.Outage = nil, nil, &api.Outage{} }, nextSteps{}},
		"group not open":   {api.RoleGateway, func(st *api.Status) { st.Volumes, st.Health.State = nil, api.HealthFailed }, nextSteps{}},
		"new gateway":      {api.RoleGateway, func(st *api.Status) { st.Volumes = nil }, nextSteps{Machine: true}},
		"enrolled server":  {api.RoleGateway, func(st *api.Status) { st.Volumes, st.Groups[0].Protection = nil, &api.Protection{} }, nextSteps{}},
		"no standby disk":  {api.RoleGateway, pointsOnly, nextSteps{Standby: "vm0"}},
		"none is wanted":   {api.RoleGateway, func(st *api.Status) { pointsOnly(st); st.Groups[0].Standby.Mode = api.StandbyNone }, nextSteps{}},
		"complete gateway": {api.RoleGateway, func(*api.Status) {}, nextSteps{}},
		"no plan":          {api.RoleProvider, func(*api.Status) {}, nextSteps{Plan: true}},
		"complete node":    {api.RoleProvider, func(st *api.Status) { st.Plans = []api.PlanSummary{{LastDrill: &api.RunSummary{}}} }, nextSteps{}},
	} {
		st := manyGroups(1)
		st.Role, st.Addresses.Provider = c.role, "p1:7000"
		c.change(&st)
		got, some := nextStepsOf(st, true)
		if got.AtProvider = false; got != c.want || some != (c.want != nextSteps{}) {
			t.Errorf("%s: got %+v and %t, want %+v", name, got, some, c.want)
		}
	}
}
