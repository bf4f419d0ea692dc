package web

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) recoveryPage() *page {
	return &page{
		path: "/recovery",
		file: "recovery.html",
		nav:  "recovery",
		role: RoleViewer,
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
		},
	}
}

func (v *visit) plans(ctx context.Context) (api.PlanList, error) {
	return cachedCall(v, "plans", time.Second/2, func() (api.PlanList, error) { return v.site.opt.Source.Plans(ctx) })
}

func (v *visit) runs(ctx context.Context) ([]api.Run, error) {
	return cachedCall(v, "runs", time.Second/2, func() ([]api.Run, error) { return v.site.opt.Source.Runs(ctx, v.http.PathValue("plan")) })
}

func (s *Site) planPage() *page {
	return &page{
		path:  "/recovery/{plan}",
		file:  "recovery.html",
		nav:   "recovery",
		role:  RoleViewer,
		parts: planParts,
		open: func(ctx context.Context, v *visit) error {
			v.title = "Plan " + v.http.PathValue("plan")
			_, err := v.runs(ctx)
			return err
		},
	}
}

// planActions says which operations a plan's page offers.
type planActions struct {
	Name       string
	Viewer     Viewer
	Away       bool // some of its VMs are at the standby site
	FailedOver bool // all its machines have started there
}

func (v *visit) planActions(p api.PlanStatus, runs []api.Run) planActions {
	list, _ := v.site.opt.Source.MachineList() // without it, the failover remains on offer
	away := len(awayMachines(list, api.FailbackScope{Plan: p.Name}))
	a := planActions{Name: p.Name, Viewer: v.viewer, Away: away > 0}
	if i := slices.IndexFunc(runs, func(r api.Run) bool { return r.Kind != api.RunDrill }); i >= 0 && away == len(p.Groups) {
		a.FailedOver = runs[i].Result == api.ResultPassed || runs[i].Result == api.ResultStarted
	}
	return a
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

	actions, readiness := v.planActions(p, runs), part{"readiness", "readiness", p}
	if actions.FailedOver {
		readiness.Template = "nothing"
	}

	return []part{{"health", "situation", v.nextStep()}, {"latest", "run", latest}, readiness, {"actions", "planactions", actions},
		{"runs", "runs", runs}, {"source", "plansource", p.Source}}, nil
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

	return &page{
		path: "/recovery/{plan}/runs/{run}",
		file: "recovery.html",
		nav:  "recovery",
		role: RoleViewer,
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
			return []part{{"health", "situation", v.nextStep()}, {"report", "run", v.runView(run)}}, nil
		},
	}
}

// runView is a run with what the viewer may do with it.
type runView struct {
	api.Run
	MayStop     bool
	Screenshots bool // this node has them, and the viewer may see them
	machines    []api.MachineStatus
}

// NameOf returns the name of a machine of the run, or of its group if it has only attached volumes.
func (r *runView) NameOf(m api.RunMachine) string {
	if i := slices.IndexFunc(r.machines, func(s api.MachineStatus) bool { return s.GroupID == m.GroupID && s.Kind != "" }); i >= 0 {
		return r.machines[i].Title()
	}
	return m.Group
}

func (v *visit) runView(r api.Run) *runView {
	list, _ := v.site.opt.Source.MachineList() // without it, the groups are named
	may := v.viewer.MayOperate()
	return &runView{r, may && r.Kind == api.RunDrill && (r.State == api.RunRunning || r.State == api.RunKept),
		may && r.Node == v.status.Node && slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return m.Screenshot }), list.Items}
}
