package planservice

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestUnusableCopyStopsThePlan(t *testing.T) {
	unbootable := api.Machine{Definition: api.MachineDefinition{Unbootable: true}}
	for i, c := range []struct {
		entry    api.PlanMachine
		newest   api.Machine
		problems int
	}{
		{api.PlanMachine{}, api.Machine{Definition: api.MachineDefinition{Warnings: []string{"The copy lacks a CD drive."}}}, 0},
		{api.PlanMachine{}, unbootable, 1},
		{api.PlanMachine{Start: api.StartNever}, unbootable, 0},
		{api.PlanMachine{Start: api.StartNever}, api.Machine{Incomplete: []string{"RAID array 1"}}, 1},
	} {
		var f findings
		if f.checkUsable(c.entry, c.newest); len(f.Problems) != c.problems {
			t.Errorf("case %d: the problems are %q", i, f.Problems)
		}
	}
}
