package web

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// runForm is the form in which the machines and points of a drill, failover or move are chosen.
type runForm struct {
	planChoice
	Selection selection
	Points    api.PlanPoints

	HasMachines bool // otherwise the site has only volumes that a gateway serves
}

// startsAsMachine reports whether a group is the copy of a machine, or a plan boots its volumes.
func startsAsMachine(st api.Status, list api.MachineList, groupID string) bool {
	plan, entry := api.PlanOf(st.Plans, groupID)
	isCopy := slices.ContainsFunc(list.Items, func(m api.MachineStatus) bool { return m.GroupID == groupID && m.Kind != "" })
	return isCopy || (plan != "" && !entry.Serve)
}

// hasMachines reports whether the site protects machines, or a plan boots some.
func (v *visit) hasMachines() bool {
	boots := func(p api.PlanSummary) bool {
		return slices.ContainsFunc(p.Groups, func(g api.PlanGroup) bool { return !g.Serve })
	}
	return v.scope().protectsMachines || slices.ContainsFunc(v.status.Plans, boots)
}

func (v *visit) runForm(ctx context.Context, wanted api.Selection) (f runForm, err error) {
	f.HasMachines = v.hasMachines()
	f.Points.Drilled = v.query("drilled") != ""
	if text := v.query("time"); text != "" {
		if f.Points.Time, err = time.Parse(time.RFC3339, text); err != nil {
			return f, fmt.Errorf("%w: the time %.40q in the address is not in the format of RFC 3339", api.ErrInvalid, text)
		}
	}
	f.planChoice, err = v.choosePlan(ctx, wanted)
	f.Selection = selectionOf(f.members, wanted)
	return f, err
}

func (s *Site) drillPage() *page {
	return &page{
		path: "/drill",
		file: "drill.html",
		nav:  "recovery",
		role: RoleOperator,
		open: func(ctx context.Context, v *visit) error {
			form, err := v.runForm(ctx, v.requested())
			v.title, v.model = "Run a drill", form
			return err
		},
	}
}

func (s *Site) movePage() *page {
	return &page{
		path: "/move",
		file: "move.html",
		nav:  "recovery",
		role: RoleOperator,
		open: func(ctx context.Context, v *visit) error {
			form, err := v.runForm(ctx, v.requested())
			failedOver := func(m api.MachineStatus) bool { return m.State == api.MachineFailedOver }
			form.Selection = selectionOf(slices.DeleteFunc(form.members, failedOver), v.requested())
			v.title, v.model = "Planned move", form
			return err
		},
	}
}
