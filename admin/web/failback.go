package web

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) failbackPage() *page {
	return &page{path: "/failback", file: "failback.html", nav: "machines", role: RoleViewer, parts: failbackParts,
		open: func(_ context.Context, v *visit) error {
			scope := v.failbackScope()
			if (scope.Plan == "") == (scope.Machine == "") {
				return fmt.Errorf("%w: open a failback from the page of its machine or its plan", api.ErrInvalid)
			}
			v.title = "Fail back " + scope.Title()
			return nil
		}}
}

func (v *visit) failbackScope() api.FailbackScope {
	return api.FailbackScope{Plan: v.query("plan"), Machine: v.query("machine")}
}

// failbackPath returns the path of a failback's page, which is the same at nodes and gateways.
func failbackPath(s api.FailbackScope) string {
	if s.Plan != "" {
		return "/failback?plan=" + url.QueryEscape(s.Plan)
	}
	return "/failback?machine=" + url.QueryEscape(s.Machine)
}

func canFailBack(m api.MachineStatus) bool { return m.Away && m.Kind == api.SourceVM }

// failbackActions says what the viewer can do next. It has no changing figures, so that a form is not replaced while it is filled in.
type failbackActions struct {
	Scope         api.FailbackScope
	Away          []string      // the machines that a new failback would return; empty while one is in progress
	Awaited       []gatewayLink // the gateways that must authorize it
	Active        bool
	Held          bool
	Cancelable    bool
	AtNode, Admin bool
}

func failbackParts(ctx context.Context, v *visit) ([]part, error) {
	src, scope := v.site.opt.Source, v.failbackScope()
	runs, err := cachedCall(v, "failbacks", time.Second/2, func() ([]api.FailbackRun, error) { return src.FailbackRuns(ctx) })
	var list api.MachineList
	if err == nil {
		list, err = src.MachineList()
	}
	if err != nil {
		return []part{{"progress", "problem", api.ProblemOf(err)}, {"actions", "nothing", nil}, {"cancellation", "nothing", nil}}, nil
	}
	run := latestFailback(runs, scope)
	next := failbackActions{Scope: scope, Active: run != nil && run.Ended.IsZero(), AtNode: v.atNode(), Admin: v.viewer.MayAdminister()}
	if next.Active {
		next.Scope, next.Held = run.FailbackScope, run.Stage == api.StageHeld
		next.Cancelable = slices.Contains([]string{api.StageWaiting, api.StageCopying, api.StageHeld, api.StageStopping}, run.Stage) ||
			run.Stage == api.StageStarting && run.Action != ""
		for _, gateway := range run.WaitsFor {
			next.Awaited = append(next.Awaited, v.gatewayLink(list, gateway))
		}
	} else {
		next.Away = awayMachines(list, scope)
	}
	return []part{{"progress", "failbackrun", run}, {"actions", "failbackactions", next}, {"cancellation", "failbackcancel", next}}, nil
}

// latestFailback returns the newest failback of a scope, or nil. A machine may have returned with its plan.
func latestFailback(runs []api.FailbackRun, scope api.FailbackScope) *api.FailbackRun {
	for _, r := range runs {
		if r.FailbackScope == scope || slices.ContainsFunc(r.Machines, func(m api.FailbackMachine) bool { return m.Name == scope.Machine }) {
			return &r
		}
	}
	return nil
}

// awayMachines names the VMs of a scope that are at the standby site.
func awayMachines(list api.MachineList, scope api.FailbackScope) (names []string) {
	for _, m := range list.Items {
		if canFailBack(m) && (m.Name == scope.Machine || scope.Plan != "" && m.Plan == scope.Plan) {
			names = append(names, m.Name)
		}
	}
	return names
}

// failbackPreview is the confirmation of a failback at a gateway.
type failbackPreview struct {
	api.FailbackRun
	Dir string
}

// authorizeFragment lists what a failback would do to this host, with the form that authorizes exactly that.
func (s *Site) authorizeFragment() *page {
	return &page{path: "/failback/effects", file: "authorize.html", nav: "machines", role: RoleAdmin, fragment: true,
		long: func(ctx context.Context, v *visit, _ func(api.Progress)) (any, error) {
			run, err := s.opt.Source.PreviewFailback(ctx, v.failbackScope(), v.query("dir"))
			return failbackPreview{run, v.query("dir")}, err
		}}
}
