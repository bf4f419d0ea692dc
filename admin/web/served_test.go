package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// A group that a standby gateway serves has the name of its home on each page, and is no machine.
func TestServedGroupAtANode(t *testing.T) {
	st := manyGroups(1)
	st.Role = api.RoleProvider
	g := &st.Groups[0]
	g.Name, g.Machine = "home-main", "home-main"
	g.Gateway = &api.GatewayContact{Name: "gw2", Home: "home/main", State: api.GatewayHeard}
	st.Volumes[0].GroupID = g.ID

	f := &fake{
		status: st,
		machines: api.MachineList{Items: []api.MachineStatus{
			{Name: "home-main", GroupID: g.ID, Away: true, Live: api.MachinePlace{ServedBy: "gw2"}}}},
	}

	site := newSite(t, f)
	expectPage(t, site, "/", "Group home/main is failed over", "gw2 serves volume vm0", `href="/failback?machine=home-main"`, "!No problems", "!>home-main")

	for _, path := range []string{"/", "/groups", "/groups/g0", "/volumes", "/volumes/v0", "/migrations", "/groups/g0/migration",
		"/groups/g0/settings", "/groups/g0/points/9990"} {
		expectPage(t, site, path, "home/main")
		expectNoName(t, site, path, "home-main")
	}

	expectPage(t, site, "/failback?machine=home-main", "Fail back group home/main", "stops serving volume vm0", `data-confirm="home/main"`, "!the machines", "!is lost")

	f.failbacks = []api.FailbackRun{{
		FailbackScope: api.FailbackScope{Machine: "home-main"},
		Stage:         api.StageHeld,
		Machines: []api.FailbackMachine{
			{
				Name:    "home-main",
				GroupID: g.ID,
				Served:  true,
				Aliases: []string{g.ID, "main", "home/main", "gw2/home-main", "vm0"},
			}},
	}}

	expectPage(t, site, "/failback?machine=home-main", "stops serving volume vm0", "Failback of group home/main", "!he machines", "!>home-main")

	f.change(func(st *api.Status) { st.Failbacks = f.failbacks })
	expectPage(t, site, "/failback?machine=home-main", `<a href="/failover" aria-current="page">`)
	expectPage(t, site, "/machines", "!home/main")
}

// expectNoName fails if a page shows a name.
func expectNoName(t *testing.T, site http.Handler, path, name string) {
	t.Helper()
	page := get(t, site, path).Body.String()
	for line := range strings.Lines(tag.ReplaceAllString(page, " ")) {
		if strings.Contains(line, name) {
			t.Errorf("%s shows %s: %s", path, name, line)
		}
	}
}

// The gateway that serves a group has another name for it, which only its API uses.
func TestServedGroupAtItsGateway(t *testing.T) {
	st := manyGroups(2)
	st.Role = api.RoleGateway
	st.Groups[0].Name, st.Groups[0].ServedFor = "home-main", "home/main"
	st.Volumes[0].Group = "home-main"

	site := newSite(t, &fake{status: st})

	for _, path := range []string{"/", "/volumes", "/volumes/vm0", "/volumes/vm1", "/groups", "/groups/g0", "/migrations",
		"/groups/g0/migration", "/groups/g0/settings", "/groups/g0/points/9990"} {
		expectPage(t, site, path, "home/main")
		expectNoName(t, site, path, "home-main")
	}

	expectPage(t, site, "/groups/g0", `data-call="POST /api/v1/groups/home-main/snapshots"`)
}

func TestHomeOffersAFailbackWithoutTheServingGateway(t *testing.T) {
	st := manyGroups(1)
	st.Role = api.RoleGateway
	st.Groups[0].Elsewhere = &api.Elsewhere{From: "home/main", FailedOver: true, Holder: "gw2"}
	const path = "/failback?machine=home/main"
	site := newSite(t, &fake{status: st})
	expectPage(t, site, "/", "gateway gw2 serves its volumes", "Bring its volumes home")
	expectPage(t, site, path, "If gateway gw2 is lost", "!Fail back without")
	expectPage(t, site, path+"&lost=1", "Unsent writes are lost.", `value="lost/digest"`, "Fail back without gw2")
	expectPage(t, newSite(t, &fake{status: st, viewer: Viewer{Role: RoleOperator}}), path+"&lost=1", "!is lost")
}

// The source's page names the button, and the node's page has it.
func TestCutoverLeadsToTheButtonThatServes(t *testing.T) {
	st := manyGroups(1)
	st.Role = api.RoleGateway
	st.Groups[0].Moved = true
	st.Groups[0].Elsewhere = &api.Elsewhere{From: "home/main", Node: "p1"}
	expectPage(t, newSite(t, &fake{status: st}), "/groups/g0/migration",
		"nothing protects its volumes", "in the console of p1", "Serve the volumes", "run on p1", "weir migrate cutover home/main")

	st.Role = api.RoleProvider
	f := &fake{status: st, failovers: []api.Failover{{Name: "home/main", ID: "g0", Gateway: "home", State: api.FailoverMoved}}}
	expectPage(t, newSite(t, f), "/failover", "cut over from home", `name="serve" value="true"`, `name="group" value="g0"`,
		"<button>Serve the volumes</button>", "!Fail over and serve")

	st.Groups[0].Elsewhere.Handover = true
	expectPage(t, newSite(t, f), "/failover", "cut over", "!Serve the volumes")
}

// The groups of one home gateway have one banner, and one page for their failback.
func TestServedGatewayAtANode(t *testing.T) {
	st := manyGroups(2)
	st.Role = api.RoleProvider
	f := &fake{status: st}
	run := api.FailbackRun{FailbackScope: api.FailbackScope{Machine: "home"}, Stage: api.StageHeld}
	for i, name := range []string{"a", "b"} {
		g := &st.Groups[i]
		g.Name, g.Machine = "home-"+name, "home-"+name
		g.Gateway = &api.GatewayContact{Name: "gw2", Home: "home/" + name, State: api.GatewayHeard}
		f.machines.Items = append(f.machines.Items, api.MachineStatus{
			Name:    g.Name,
			GroupID: g.ID,
			Away:    true,
			Home:    api.MachinePlace{Gateway: "home"},
			Live:    api.MachinePlace{ServedBy: "gw2"},
		})
		run.Machines = append(run.Machines, api.FailbackMachine{
			Name:    g.Name,
			GroupID: g.ID,
			Home:    "home",
			Served:  true,
			Aliases: []string{"home/" + name},
			Detach:  []api.HostSteps{{Volume: name, On: "Linux over NBD", Detach: []string{"umount " + name}}},
		})
	}

	const path = "/failback?machine=home"
	site := newSite(t, f)
	expectPage(t, site, "/", "Gateway home is failed over", `href="`+path+`"`, "!Group home/")
	expectPage(t, site, path, "Fail back gateway home", "vm0", "vm1", `data-confirm="home"`, "!the machines")

	f.failbacks = []api.FailbackRun{run}
	expectPage(t, site, path, "Failback of gateway home", "Linux over NBD: a, b", "umount a", "umount b")
	expectNoName(t, site, path, "home-a")
}

// A disconnected host at home is refused later, so nobody is asked about it.
func TestFailbackPageAsksNothingAboutDisconnectedHosts(t *testing.T) {
	st := manyGroups(1)
	st.Role = api.RoleGateway
	st.Volumes[0].GroupID = st.Groups[0].ID
	st.Volumes[0].Disconnected = []api.AttachedHost{{Volume: "vm0", Name: "192.0.2.1"}}
	run := api.FailbackRun{
		FailbackScope: api.FailbackScope{Machine: st.Node},
		Stage:         api.StageHeld,
		Machines:      []api.FailbackMachine{{Name: "home-main", GroupID: st.Groups[0].ID, Home: st.Node, Served: true}},
	}

	site := newSite(t, &fake{status: st, failbacks: []api.FailbackRun{run}})
	expectPage(t, site, failbackPath(run.FailbackScope), "Failback of gateway", "!Authorize failback")
}

// expectOneBanner is expectPage for a first page that must have exactly one banner.
func expectOneBanner(t *testing.T, f *fake, texts ...string) {
	t.Helper()
	site := newSite(t, f)
	expectPage(t, site, "/overview", append(texts, "!No problems")...)
	if page := get(t, site, "/overview").Body.String(); strings.Count(page, `class="health `) != 1 {
		t.Errorf("want one banner:\n%s", page)
	}
}

// twoServedGroups returns a node whose site serves the groups a and b of gateway home, which
// reports them as read-only.
func twoServedGroups() *fake {
	f := &fake{status: manyGroups(2)}
	f.status.Role = api.RoleProvider
	for i, name := range []string{"home/a", "home/b"} {
		g := &f.status.Groups[i]
		g.Gateway = &api.GatewayContact{Name: "gw2", Home: name, State: api.GatewayHeard}
		f.status.Alerts = append(f.status.Alerts, api.Alert{Rule: api.RuleReadOnly, Subject: name, Text: "home reports"})
		f.machines.Items = append(f.machines.Items, api.MachineStatus{
			Name:    g.ID,
			GroupID: g.ID,
			Away:    true,
			Home:    api.MachinePlace{Gateway: "home"},
			Live:    api.MachinePlace{ServedBy: "gw2"},
		})
	}
	return f
}

func TestOneBannerHasTheNextStepOfAFailback(t *testing.T) {
	waiting := api.FailbackRun{
		FailbackScope: api.FailbackScope{Machine: "home"},
		Stage:         api.StageWaiting,
		WaitsFor:      []string{"home"},
		Action:        api.Step("to authorize the failback, run on home", "weir failback home"),
		Machines: []api.FailbackMachine{
			{Name: "home-a", GroupID: "g0", Home: "home", Served: true},
			{Name: "home-b", GroupID: "g1", Home: "home", Served: true},
		},
	}
	held := waiting
	held.Stage, held.WaitsFor, held.Action = api.StageHeld, nil, api.Step("to move them, run on p1", "weir failback home")

	expectOneBanner(t, twoServedGroups(), "Gateway home is failed over to this site")
	for want, run := range map[string]api.FailbackRun{"run on home": waiting, "run on p1": held} {
		afterCutover := &fake{status: manyGroups(2)}
		afterFailover := &fake{status: manyGroups(2)}
		readOnly := api.Health{State: api.HealthDegraded, Rule: api.RuleReadOnly, Reason: "read-only", Action: "start a failback"}
		afterFailover.status.Health = readOnly
		afterFailover.status.Groups[0].Health = readOnly

		for _, f := range []*fake{twoServedGroups(), afterCutover, afterFailover} {
			f.status.Failbacks = []api.FailbackRun{run}
			expectOneBanner(t, f, "Gateway home is failing back", want, ">weir failback home</pre>")
		}
	}

	// A fault of the gateway that serves the volumes is no consequence of the failback.
	f := twoServedGroups()
	f.status.Failbacks = []api.FailbackRun{held}
	f.status.Alerts = []api.Alert{{Rule: api.RuleReadOnly, Subject: "gw2/a", Text: "its disk fails", Action: "check the disk"}}
	expectPage(t, newSite(t, f), "/overview", "is failing back", "check the disk")
}

func TestBannerNamesTheGroupsOfAGatewayThatHasOthers(t *testing.T) {
	f := twoServedGroups()
	left := manyGroups(3).Groups[2]
	left.Gateway = &api.GatewayContact{Name: "home", State: api.GatewayHeard}
	f.status.Groups = append(f.status.Groups, left)
	expectOneBanner(t, f, "Groups home/a, home/b are failed over to this site")
}

func TestFirstPageReportsCutoversThatNothingServes(t *testing.T) {
	f := &fake{status: manyGroups(3)}
	f.status.Role = api.RoleGateway
	for i, name := range []string{"a", "b"} {
		g := &f.status.Groups[i]
		g.Name, g.Moved = name, true
		g.Elsewhere = &api.Elsewhere{From: "home/" + name, Node: "p1"}
		g.Recovery = api.Recovery{
			State:    api.RecoveryUnprotected,
			Rule:     api.RuleUnprotected,
			Problems: []api.RecoveryProblem{{Severity: api.SeverityWarning, Rule: api.RuleUnprotected}},
		}
	}

	want := []string{"Groups a, b have moved", "Nothing protects volumes vm0, vm1", "run on p1",
		"weir migrate cutover home/a", "weir migrate cutover home/b", "weir migrate close b"}
	expectOneBanner(t, f, want...)

	f.status.Alerts = []api.Alert{{Rule: api.RuleUnprotected, Subject: "a", Text: "it was cut over"}}
	expectOneBanner(t, f, want...)
}
