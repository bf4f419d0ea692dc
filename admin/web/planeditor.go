package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// planEditor is the form of a plan. assets/planform.js applies its fields to Plan, so the settings
// that have no field are kept.
type planEditor struct {
	Plan     api.RecoveryPlan
	Source   string
	Draft    bool
	AsFile   bool // the file is edited in place of the form
	Rows     []planRow
	Steps    []int             // the choices
	Networks map[string]string // every known network, with its mapping if it has one

	OnlyVolumes bool // the site protects no machine, and the plan boots none; the form then serves every row
}

// planRow is a machine in the form. Its step is 0 if the plan does not start it.
type planRow struct {
	api.PlanMachine
	Name, Host string
	Excluded   bool
	Protected  bool // it is the copy of a machine, and cannot be served
	FitsOthers bool // the entry for all other machines would include it
}

// ChecksAgent reports whether the machine's step waits for its guest agent.
func (r planRow) ChecksAgent() bool {
	return slices.ContainsFunc(r.Checks, func(c api.PlanCheck) bool { return c.Kind == api.CheckAgent })
}

func (s *Site) planEditorPage() *page {
	return &page{path: "/plan-editor", file: "planeditor.html", nav: "recovery", role: RoleAdmin, open: openPlanEditor}
}

func openPlanEditor(ctx context.Context, v *visit) error {
	plans, err := v.plans(ctx)
	if err != nil {
		return err
	}

	name, src := cmp.Or(v.query("name"), "site"), v.site.opt.Source
	e := planEditor{AsFile: v.query("file") != "", Networks: map[string]string{}}
	var groups []api.PlanGroup
	if i := slices.IndexFunc(plans.Items, func(p api.PlanStatus) bool { return p.Name == name }); i >= 0 {
		p := plans.Items[i]
		v.title, e.Plan, e.Source, groups = "Edit plan "+name, p.Plan, p.Source, p.Groups
		review, _ := src.ReviewFailover(ctx, api.PlanFailoverRequest{Plan: name}) // without it, only the mapped networks are listed
		for _, m := range review.Machines {
			for _, n := range m.Networks {
				e.Networks[n.Name] = n.Bridge
			}
		}
	} else {
		draft, err := src.DraftPlan(ctx, name)
		if err != nil {
			return err
		}
		v.title, e.Source, e.Draft = "New plan "+name, draft.Source, true
		e.Plan, e.AsFile = *cmp.Or(draft.Plan, &api.RecoveryPlan{}), e.AsFile || draft.Plan == nil
	}

	e.Plan.Name = name
	maps.Copy(e.Networks, e.Plan.Networks)
	list, err := src.MachineList()
	if err != nil {
		return fmt.Errorf("listing the machines: %w", err)
	}

	e.addRows(list, groups, plans.Unplanned)
	boots := slices.ContainsFunc(e.Plan.Machines, func(m api.PlanMachine) bool { return !m.Serve })
	e.OnlyVolumes = !boots && !v.hasMachines()
	v.model = e
	return nil
}

// addRows lists the plan's machines, those that it excludes, and those that are in no plan.
func (e *planEditor) addRows(list api.MachineList, groups []api.PlanGroup, unplanned []string) {
	ids, listed := map[string]string{}, map[string]bool{}
	for _, g := range groups {
		ids[g.Name] = g.ID
	}

	add := func(row planRow) {
		id := cmp.Or(ids[row.Group], row.Group)
		row.Name = row.Group
		if i := slices.IndexFunc(list.Items, func(m api.MachineStatus) bool { return selects(api.Selection{Machines: id}, m) }); i >= 0 {
			id, row.Name, row.Host = list.Items[i].GroupID, list.Items[i].Title(), list.Items[i].Home.Gateway
			row.Protected = list.Items[i].Kind != ""
			others := e.Plan.Others
			row.FitsOthers = list.Items[i].Kind != "" && (others == nil || len(others.Hosts) == 0 || slices.Contains(others.Hosts, row.Host))
		}
		if !listed[id] {
			listed[id], e.Rows = true, append(e.Rows, row)
		}
	}

	for _, m := range e.Plan.Machines {
		add(planRow{PlanMachine: m})
	}

	for _, name := range e.Plan.Exclude {
		add(planRow{PlanMachine: api.PlanMachine{Group: name}, Excluded: true})
	}

	for _, name := range unplanned {
		add(planRow{PlanMachine: api.PlanMachine{Group: name}})
	}

	last := len(e.Rows) + 1
	for _, row := range e.Rows {
		last = max(last, row.Step)
	}

	if e.Plan.Others != nil {
		last = max(last, e.Plan.Others.Step)
	}

	for step := range last {
		e.Steps = append(e.Steps, step+1)
	}
}
