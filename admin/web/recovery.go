package web

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) recoveryPage() *page {
	return &page{path: "/recovery", file: "recovery.html", nav: "recovery", role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Recovery"
			return nil
		},
		parts: func(ctx context.Context, v *visit) ([]part, error) {
			list, err := v.plans(ctx)
			if err != nil {
				return []part{{"problem", "problem", api.ProblemOf(err)}}, nil
			}
			return []part{{"plans", "plans", list}}, nil
		}}
}

func (v *visit) plans(ctx context.Context) (api.PlanList, error) {
	return cachedCall(v, "plans", time.Second/2, func() (api.PlanList, error) { return v.site.opt.Source.Plans(ctx) })
}

func (v *visit) runs(ctx context.Context) ([]api.Run, error) {
	return cachedCall(v, "runs", time.Second/2, func() ([]api.Run, error) { return v.site.opt.Source.Runs(ctx, v.http.PathValue("plan")) })
}

func (s *Site) planPage() *page {
	return &page{path: "/recovery/{plan}", file: "recovery.html", nav: "recovery", role: RoleViewer, parts: planParts,
		open: func(ctx context.Context, v *visit) error {
			v.title = "Plan " + v.http.PathValue("plan")
			_, err := v.runs(ctx)
			return err
		}}
}

// planForms has what the forms of a plan's page show. It has no changing figures, so that a form is not replaced while it is filled in.
type planForms struct {
	Name    string
	Drilled time.Time // of the points that have passed a drill
	Viewer  Viewer

	Away       []string // its VMs at the standby site
	FailedOver bool     // all its machines have started there
}

func (v *visit) planForms(p api.PlanStatus, runs []api.Run) planForms {
	f := planForms{Name: p.Name, Drilled: p.DrilledPoints(), Viewer: v.viewer}
	if p.Active != nil && p.Active.Kind != api.RunDrill {
		return f // the form shows the progress of the failover
	}
	list, _ := v.site.opt.Source.MachineList() // without it, the failover remains on offer
	f.Away = awayMachines(list, api.FailbackScope{Plan: p.Name})
	if i := slices.IndexFunc(runs, func(r api.Run) bool { return r.Kind != api.RunDrill }); i >= 0 && len(f.Away) == len(p.Groups) {
		f.FailedOver = runs[i].Result == api.ResultPassed || runs[i].Result == api.ResultStarted
	}
	return f
}

func planParts(ctx context.Context, v *visit) ([]part, error) {
	list, err := v.plans(ctx)
	var runs []api.Run
	if err == nil {
		runs, err = v.runs(ctx)
	}
	i := slices.IndexFunc(list.Items, func(p api.PlanStatus) bool { return p.Name == v.http.PathValue("plan") })
	if err == nil && i < 0 {
		err = fmt.Errorf("%w: the plan has been deleted", api.ErrNotFound)
	}
	if err != nil {
		return []part{{"problem", "problem", api.ProblemOf(err)}}, nil
	}
	p := list.Items[i]
	var latest *runView
	if len(runs) > 0 {
		latest = v.runView(runs[0])
	}
	return []part{{"readiness", "readiness", p}, {"latest", "run", latest}, {"forms", "planforms", v.planForms(p, runs)},
		{"runs", "runs", runs}, {"source", "plansource", planFile{Name: p.Name, Source: p.Source, Editable: v.viewer.MayAdminister()}}}, nil
}

// planFile is the text of a stored plan, or the draft of a new one.
type planFile struct {
	Name, Source    string
	Draft, Editable bool
}

func (s *Site) planEditorPage() *page {
	return &page{path: "/plan-editor", file: "planeditor.html", nav: "recovery", role: RoleAdmin, open: openPlanEditor}
}

func openPlanEditor(ctx context.Context, v *visit) error {
	list, err := v.plans(ctx)
	if err != nil {
		return err
	}
	name := v.query("name")
	if i := slices.IndexFunc(list.Items, func(p api.PlanStatus) bool { return p.Name == name }); i >= 0 {
		v.title, v.model = "Edit plan "+name, planFile{Name: name, Source: list.Items[i].Source}
		return nil
	}
	draft, err := v.site.opt.Source.DraftPlan(ctx, name)
	v.title, v.model = "New plan "+name, planFile{Name: name, Source: draft.Source, Draft: true}
	return err
}

func (s *Site) runPage() *page {
	find := func(ctx context.Context, v *visit) (api.Run, error) {
		runs, err := v.runs(ctx)
		if err != nil {
			return api.Run{}, err
		}
		if i := slices.IndexFunc(runs, func(r api.Run) bool { return r.ID == v.http.PathValue("run") }); i >= 0 {
			return runs[i], nil
		}
		return api.Run{}, fmt.Errorf("%w: run %q; only the newest reports of a plan are kept", api.ErrNotFound, v.http.PathValue("run"))
	}
	return &page{path: "/recovery/{plan}/runs/{run}", file: "recovery.html", nav: "recovery", role: RoleViewer,
		open: func(ctx context.Context, v *visit) error {
			v.title = "Report of plan " + v.http.PathValue("plan")
			_, err := find(ctx, v)
			return err
		},
		parts: func(ctx context.Context, v *visit) ([]part, error) {
			run, err := find(ctx, v)
			if err != nil {
				return []part{{"problem", "problem", api.ProblemOf(err)}}, nil
			}
			return []part{{"report", "run", v.runView(run)}}, nil
		}}
}

// runView is a run with what the viewer may do with it.
type runView struct {
	api.Run
	MayStop     bool
	Screenshots bool // this node has them, and the viewer may see them
}

func (v *visit) runView(r api.Run) *runView {
	may := v.viewer.MayOperate()
	return &runView{r, may && r.Kind == api.RunDrill && (r.State == api.RunRunning || r.State == api.RunKept),
		may && r.Node == v.status.Node && slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return m.Screenshot })}
}
