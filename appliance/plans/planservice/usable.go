package planservice

import (
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/points/pointdev"
)

// checkUsable reports what is known to keep the copy of a machine from working at its newest point.
func (f *findings) checkUsable(m api.PlanMachine, newest api.Machine) {
	for _, title := range newest.Incomplete {
		f.AddProblem(fmt.Sprintf("The newest recovery point of %s has only a part of %s", m.Group, title), pointdev.IncompleteAdvice)
	}
	if def := newest.Definition; def.Unbootable && m.Start != api.StartNever {
		why := strings.Join(def.Warnings[:min(len(def.Warnings), 1)], "")
		f.AddProblem(fmt.Sprintf("The copy of %s cannot boot", m.Group), "If you need only its data, give it start: never in the plan. "+why)
	}
}
