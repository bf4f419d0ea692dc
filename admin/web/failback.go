package web

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
)

func (s *Site) failbackPage() *page {
	return &page{
		path:  "/failback",
		file:  "failback.html",
		nav:   "machines",
		role:  RoleViewer,
		parts: failbackParts,
		open: func(ctx context.Context, v *visit) error {
			scope := v.failbackScope()
			if scope == (api.FailbackScope{}) {
				return fmt.Errorf("%w: open a failback from the page of its machine or its plan", api.ErrInvalid)
			}
			v.title = "Fail back " + v.failbackTitle(scope)
			v.model = v.lostFailback(ctx, scope)
			return nil
		},
		variant: func(v *visit) string {
			g, stranded := v.strandedGroup(v.failbackScope())
			return fmt.Sprint(stranded, g.ID)
		},
	}
}

// failbackTitle is like scope.Title, but names attached volumes by their gateway or their group.
func (v *visit) failbackTitle(scope api.FailbackScope) string {
	if scope.Plan != "" {
		return scope.Title()
	}
	if run := latestFailback(v.status.Failbacks, scope); run != nil && run.OfGateway() {
		return run.Title()
	}
	if v.namesGateway(scope) {
		return "gateway " + scope.Machine
	}
	if g, found := v.strandedGroup(scope); found {
		return "group " + g.Elsewhere.From
	}
	if g, err := v.status.Group(scope.Machine); err == nil && v.holdsAttachedVolumes(g) {
		return "group " + g.Title()
	}
	return scope.Title()
}

// namesGateway reports whether a scope has the name of a home gateway, and of no machine or group.
func (v *visit) namesGateway(scope api.FailbackScope) bool {
	list, _ := v.site.opt.Source.MachineList() // the page reports the error
	isMachine := slices.ContainsFunc(list.Items, func(m api.MachineStatus) bool { return m.Name == scope.Machine })
	isGroup := slices.ContainsFunc(v.status.Groups, func(g api.Group) bool { return g.Called(scope.Machine) })
	if scope.Machine == "" || isMachine || isGroup {
		return false
	}
	if !v.atNode() {
		return scope.Machine == v.status.Node
	}

	isHome := func(m api.MachineStatus) bool { return m.Home.Gateway == scope.Machine }
	isHolder := func(g api.Group) bool { return g.Gateway != nil && g.Gateway.Name == scope.Machine }
	return slices.ContainsFunc(list.Items, isHome) || slices.ContainsFunc(v.status.Groups, isHolder)
}

func (v *visit) holdsAttachedVolumes(g api.Group) bool {
	list, _ := v.site.opt.Source.MachineList() // the page reports the error
	return g.Attached() && !slices.ContainsFunc(list.Items, func(m api.MachineStatus) bool { return m.GroupID == g.ID && m.Kind != "" })
}

func (v *visit) failbackScope() api.FailbackScope {
	if plan := v.query("plan"); plan != "" {
		return api.FailbackScope{Plan: plan}
	}
	return api.FailbackScope{Machine: v.query("machine")}
}

// failbackPath returns the path of a failback's page, which is the same at nodes and gateways.
func failbackPath(s api.FailbackScope) string {
	if s.Plan != "" {
		return "/failback?plan=" + url.QueryEscape(s.Plan)
	}
	return "/failback?machine=" + url.QueryEscape(s.Machine)
}

func canFailBack(m api.MachineStatus) bool {
	return m.Away && (m.Kind == api.SourceVM || m.Live.ServedBy != "")
}

// failbackActions says what the viewer can do next. It has no changing figures, so that a form is
// not replaced while it is filled in.
type failbackActions struct {
	Scope         api.FailbackScope
	Title         string          // of the scope
	Word          string          // what the user types to confirm
	Volumes       []string        // the attached volumes that it returns
	HasMachines   bool            // it returns VMs
	Away          selection       // the machines that a new failback can return; empty while one is in progress
	Review        *failbackReview // at a gateway that must authorize it
	Command       string          // authorizes it
	Needed        bool            // it is held up, or waits for hosts
	InUse         []string        // the outdated volumes of this gateway to which hosts are connected
	Holder        string          // at a home gateway: the gateway that serves its volumes
	Back          *url.URL
	Awaited       []gatewayLink // the gateways that must authorize it
	Active, Ended bool
	Held          bool
	HostsAtHome   bool     // hosts must detach the outdated volumes before the downtime can begin
	Offline       []string // the unreachable homes of Away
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
		return []part{{"health", "nothing", nil}, {"progress", "problem", api.ProblemOf(err)}, {"detach", "nothing", nil},
			{"actions", "nothing", nil}, {"cancellation", "nothing", nil}}, nil
	}

	run := latestFailback(runs, scope)
	if run != nil && v.hasLeftAgain(*run, list) {
		run = nil
	}

	next := failbackActions{
		Scope:  scope,
		Active: run != nil && run.Ended.IsZero(),
		AtNode: v.atNode(),
		Admin:  v.viewer.MayAdminister(),
	}

	next.Ended, next.Back = run != nil && !next.Active, v.wayBack()

	if next.Active {
		next.Scope, next.Held = run.FailbackScope, run.Stage == api.StageHeld
		beforeSwitch := slices.Contains([]string{api.StageWaiting, api.StageCopying, api.StageHeld, api.StageStopping}, run.Stage)
		startFails := run.Stage == api.StageStarting && run.Action != ""
		next.Cancelable = beforeSwitch || startFails
		for _, gateway := range run.WaitsFor {
			if link := v.gatewayLink(list, gateway); link.Here && next.Admin {
				next.Review = v.reviewFailback(ctx, *run)
			} else {
				next.Awaited = append(next.Awaited, link)
			}
		}

		next.Command = run.Command()
		next.HostsAtHome = next.Held && run.WaitsForHosts()
		next.addHomeHosts(v, *run)
	} else {
		away := awayMachines(list, scope)
		if v.namesGateway(scope) {
			away = slices.DeleteFunc(slices.Clone(list.Items), func(m api.MachineStatus) bool {
				return !isServed(m) || m.Home.Gateway != scope.Machine
			})
		}
		next.Away = selectionOf(away, v.wantedFailback())
		for _, home := range next.Away {
			if _, offline := contactWith(v.status, home.Host); offline {
				next.Offline = append(next.Offline, home.Host)
			}
		}
	}

	if g, found := v.strandedGroup(scope); found {
		next.Holder = g.Elsewhere.Holder
	}

	next.describe(v, run)
	var outcome *situation
	if next.AtNode && next.Ended && len(next.Away) == 0 {
		outcome = v.nextStep()
	}

	var recipes []recipe.Recipe
	if run != nil {
		recipes = recipe.All(recipe.Detach, recipe.OfFailback(*run))
	}

	return []part{
		{"health", "situation", outcome},
		{"progress", "failbackrun", run},
		{"detach", "failbackdetach", recipes},
		{"actions", "failbackactions", next},
		{"cancellation", "failbackcancel", next},
	}, nil
}

// hasLeftAgain reports whether something that a finished failback has brought home is at the
// standby site again. The failback's result then no longer describes the present.
func (v *visit) hasLeftAgain(run api.FailbackRun, list api.MachineList) bool {
	return run.Stage == api.StageDone && slices.ContainsFunc(run.Machines, func(m api.FailbackMachine) bool {
		away := slices.ContainsFunc(list.Items, func(x api.MachineStatus) bool { return x.GroupID == m.GroupID && x.Away })
		stranded := slices.ContainsFunc(v.status.Groups, func(g api.Group) bool { return g.ID == m.GroupID && servedElsewhere(g) })
		return m.LeftOut == "" && (away || stranded)
	})
}

// addHomeHosts notes, at a home gateway, the hosts that still have its outdated volumes attached.
// The failback cannot end before they have detached.
func (a *failbackActions) addHomeHosts(v *visit, run api.FailbackRun) {
	a.Needed = run.Progress().Waiting != ""

	for _, x := range v.status.Volumes {
		isOutdated := slices.ContainsFunc(run.Machines, func(m api.FailbackMachine) bool {
			returnsHere := m.Served && m.Home == v.status.Node && m.GroupID == x.GroupID
			return returnsHere && m.LeftOut == "" && !slices.Contains(m.Finished, "finish")
		})
		if a.AtNode || run.Reason != "" || !isOutdated {
			continue
		}

		if len(sessionsOf(v, x)) > 0 {
			a.InUse = append(a.InUse, x.Name)
		}
	}
}

// describe names what the failback returns.
func (a *failbackActions) describe(v *visit, run *api.FailbackRun) {
	add := func(groupID string, served bool) {
		if served {
			a.Volumes = append(a.Volumes, v.volumesOf(groupID)...)
		} else {
			a.HasMachines = true
		}
	}

	a.Title = v.failbackTitle(a.Scope)
	if a.Active {
		a.Title = run.Title()
		for _, m := range run.Machines {
			add(m.GroupID, m.Served)
		}
	}

	for _, host := range a.Away {
		for _, m := range host.Machines {
			add(m.GroupID, isServed(m.MachineStatus))
		}
	}

	_, a.Word, _ = strings.Cut(a.Title, " ")
}

// lostFailback offers to take a group back without the gateway that serves it.
type lostFailback struct {
	Scope   api.FailbackScope
	Holder  string
	Volumes []string
	Review  *failbackReview // once the user has asked for it
}

// lostFailback returns nil unless another gateway serves a group of the scope, whose home is this
// gateway.
func (v *visit) lostFailback(ctx context.Context, scope api.FailbackScope) *lostFailback {
	g, found := v.strandedGroup(scope)
	if !found || !v.viewer.MayAdminister() || v.streams() {
		return nil
	}

	lost := &lostFailback{Scope: api.FailbackScope{Machine: g.Name}, Holder: g.Elsewhere.Holder, Volumes: g.Volumes}
	if v.namesGateway(scope) {
		lost.Scope, lost.Volumes = scope, nil
		for _, other := range v.status.Groups {
			if servedElsewhere(other) {
				lost.Volumes = append(lost.Volumes, other.Volumes...)
			}
		}
	}

	if v.query("lost") == "" {
		return lost
	}

	run, err := v.site.opt.Source.PreviewLostFailback(ctx, lost.Scope)
	lost.Review = &failbackReview{FailbackRun: run}
	if err != nil {
		lost.Review.Problem = api.ProblemOf(err)
	}
	return lost
}

// wantedFailback returns the machines that the address names, or else those of the hosts that have
// returned.
func (v *visit) wantedFailback() api.Selection {
	wanted := v.requested()
	if s := v.status.Situation; wanted.All() && s != nil && s.Stage == api.SiteHostBack {
		wanted.Hosts = strings.Join(s.Hosts, ",")
	}
	return wanted
}

// latestFailback returns the newest failback of a scope, or nil. A machine may have returned with
// its plan.
func latestFailback(runs []api.FailbackRun, scope api.FailbackScope) *api.FailbackRun {
	named := func(m api.FailbackMachine) bool { return m.Name == scope.Machine || m.Title() == scope.Machine }
	for _, r := range runs {
		if r.FailbackScope == scope || slices.ContainsFunc(r.Machines, named) {
			return &r
		}
	}
	return nil
}

// awayMachines returns the VMs and the attached volumes of a scope that are at the standby site.
func awayMachines(list api.MachineList, scope api.FailbackScope) (away []api.MachineStatus) {
	for _, m := range list.Items {
		inPlan := scope.Plan != "" && m.Plan == scope.Plan
		if canFailBack(m) && (m.Name == scope.Machine || inPlan) {
			away = append(away, m)
		}
	}
	return away
}

// failbackReview lists what a failback would do to this host. Its form authorizes exactly that.
type failbackReview struct {
	api.FailbackRun
	Dir     string
	Problem *api.Problem
}

// reviewFailback inspects the host's VMs, which is too costly to repeat every second.
func (v *visit) reviewFailback(ctx context.Context, run api.FailbackRun) *failbackReview {
	review := &failbackReview{Dir: v.query("dir")}
	var err error
	review.FailbackRun, err = cachedCall(v, "review "+run.ID, 30*time.Second, func() (api.FailbackRun, error) {
		return v.site.opt.Source.PreviewFailback(ctx, run.FailbackScope, review.Dir)
	})
	if err != nil {
		review.Problem = api.ProblemOf(err)
	}
	return review
}
