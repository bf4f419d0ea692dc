package web

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// expectPage checks that a page has the texts in this order. A text that begins with "!" must occur
// nowhere.
func expectPage(t *testing.T, site http.Handler, path string, texts ...string) {
	t.Helper()
	body := get(t, site, path).Body.String()
	if m := inline.FindString(body); m != "" || strings.Contains(body, "ZgotmplZ") {
		t.Errorf("%s has inline code %q, or a value that the template has refused", path, m)
	}

	rest := body
	for _, text := range texts {
		if unwanted, ok := strings.CutPrefix(text, "!"); ok {
			if strings.Contains(body, unwanted) {
				t.Errorf("%s has %q", path, unwanted)
			}
		} else if _, after, found := strings.Cut(rest, text); found {
			rest = after
		} else {
			t.Errorf("%s lacks %q, or has it too early", path, text)
		}
	}
}

func TestMachinesPage(t *testing.T) {
	f := withMachines(api.RoleProvider, 400)
	site := newSite(t, f)
	expectPage(t, site, "/", "<h1>Machines", "situation ok", "400 machines are protected.", ">gw1<", "up to 12s", "passed", "Show 300 more", `!href="/volumes"`)
	expectPage(t, site, "/overview", `href="/volumes"`)
	f.machines.Hosts[0].Unprotected = []api.UnprotectedVM{{Name: "a&b"}}
	expectPage(t, site, "/", "but 1 VM is not.", "!situation ok", "https://gw1.example:8480/protect?vm=a%26b")
	f.machines.Items[399].State = api.MachineOverdue
	expectPage(t, site, "/", "of which 1 needs attention", ">web399<", ">web0<")
	expectPage(t, site, "/machines?find=KVM1+web25", "of which 1 needs attention", ">web250<", "!>web399<", "!a&amp;b")
	expectPage(t, site, "/machines?all=1", ">web398<")
}

func TestLinksToGateways(t *testing.T) {
	f := withMachines(api.RoleProvider, 1)
	site := newSite(t, f)
	for _, c := range []struct{ browser, page, want string }{
		{"p1:8480", "https://0.0.0.0:8480/", "https://kvm1:8480/protect"},
		{"p1:8480", "http://127.0.0.1:8482/", "not known here"},
		{"localhost:8480", "http://127.0.0.1:8480/", "not known here"},
		{"localhost:8480", "http://127.0.0.1:8482/", "http://127.0.0.1:8482/protect"},
		{"p1:8480", "", "not known here"},
	} {
		f.machines.Hosts[0].Page = c.page
		expectPage(t, site, "http://"+c.browser+"/protect", c.want)
	}
}

func TestOnlyActionsThatApply(t *testing.T) {
	f := withMachines(api.RoleGateway, 2)
	f.machines.Items[1].Away = true
	site := newSite(t, f)
	expectPage(t, site, "/machines/web0", "Create snapshot", "!Fail back")
	expectPage(t, site, "/machines/web0/restore?point=500", "Review restore", "!Run drill")
	expectPage(t, site, "/machines/web1", "Fail back")
	expectPage(t, site, "/machines/web1/restore?point=500", "Browse files", "!Review restore")
	expectPage(t, site, "/machines/g0/restore/review?point=500&digest=d", "will be shut down", "/images/web.qcow2", "/machines/web0/restore", `value="d"`, `name="stop"`, "data-confirm")
	expectPage(t, site, "/machines/g0/restore/review?point=500&only=vda,+vdb&start=on&quick=on", `name="quick"`, `name="start"`, `name="only" value="vda, vdb"`, "!stays shut off")
	expectPage(t, site, "/machines/g0/restore/review?point=500&as=old", "The original is not changed", `!name="stop"`)
	expectPage(t, site, "/groups/g0/points/500", "/restore?point=500", "!Revert the volume")
	expectPage(t, site, "/volumes/vm0", "Sensitivity", "!Attach it", "!Grow to", "!Move the volume")
	expectPage(t, site, "/protect?vm=db", "POST /api/v1/vms", "checked> db", `"joined"> mail`, "it is outdated", `!value="u3"`)
	f.viewer.Role = RoleOperator

	for _, path := range []string{"/machines/g0/restore/review?point=500", "/plan-editor?name=shop"} {
		expectPage(t, site, path, "needs the role admin")
	}

	f.viewer.Role = RoleViewer
	for _, path := range []string{"/machines/web0/restore?point=500", "/protect", "/failback?plan=shop"} {
		expectPage(t, site, path, "you need the role", `!data-call="POST`, "!data-show")
	}
}

func TestPlanEditor(t *testing.T) {
	site := newSite(t, withMachines(api.RoleProvider, 1))
	expectPage(t, site, "/plan-editor", "New plan site", "Step of web0", "With all other machines", "others-step", "selected>Step 1", `data-network="br0.20" value="br20"`)
	expectPage(t, site, "/plan-editor?name=mail&file=1", "New plan mail", "PUT /api/v1/recovery/plans/mail", "name: mail")
	expectPage(t, site, "/plan-editor?name=shop", "Edit plan shop", "!steps: []")
}

func TestFailbackPage(t *testing.T) {
	const path = "/failback?plan=shop"
	node, gateway := withMachines(api.RoleProvider, 1), withMachines(api.RoleGateway, 1)
	atNode, atGateway := newSite(t, node), newSite(t, gateway)
	expectPage(t, atNode, path, "Nothing of plan shop", "!Start failback")
	node.machines.Items[0].Away = true
	expectPage(t, atNode, "/recovery/shop", path)
	expectPage(t, atNode, path, "Start failback")

	runs := []api.FailbackRun{{
		FailbackScope: api.FailbackScope{Plan: "shop"},
		Stage:         api.StageWaiting,
		WaitsFor:      []string{"gw1"},
		Machines:      []api.FailbackMachine{{Name: "web0"}},
	}}

	node.failbacks, gateway.failbacks = runs, runs
	expectPage(t, atNode, path, "https://gw1.example:8480"+path, "Cancel failback", "!Start failback", "!Authorize failback")
	expectPage(t, atGateway, "/failback?machine=web0", "is powered off", `name="plan" value="shop"`, `value="7/digest"`, `data-confirm="shop"`)
	gateway.viewer.Role = RoleOperator
	expectPage(t, atGateway, path, "need the role admin", "!is powered off")
	runs[0].Stage, runs[0].WaitsFor = api.StageHeld, nil
	expectPage(t, atNode, path, "Shut down and switch")
	runs[0].Stage = api.StageStarting
	expectPage(t, atNode, path, "being started at home", "!data-call")

	m := &runs[0].Machines[0]
	runs[0].Stage = api.StageHeld
	m.Error = api.Obstacle("gateway gw2 is unreachable", api.Step("if it is lost", "weir failback web0 --lost"))
	expectPage(t, atNode, path, "held up after the copy: web0: gateway gw2 is unreachable", "weir failback web0 --lost", "<table", "!kept up to date")
	m.Error, m.Waits = api.Obstacle("gateway gw2: volume v is attached by kvm1", "detach it"), true
	expectPage(t, atNode, path, "it waits for hosts to detach", "attached by kvm1", "detach it", "!held up", "!has failed")

	// The result is shown only until the machine leaves again.
	runs[0].Stage, runs[0].Ended = api.StageDone, time.Now()
	runs[0].Machines = []api.FailbackMachine{{Name: "web0", GroupID: node.machines.Items[0].GroupID}}
	expectPage(t, atNode, path, "Start failback", "!Result at")
	node.machines.Items[0].Away = false
	expectPage(t, atNode, path, "Result at", "!Start failback")
}

func TestPagesDoNotWaitForTheCluster(t *testing.T) {
	f := withMachines(api.RoleGateway, 1)
	f.hangs = true
	site := newSite(t, f)
	expectPage(t, site, "/machines/web0", "Current state")
	f.change(func(st *api.Status) { st.Outage = &api.Outage{Reason: "no route"} })
	expectPage(t, site, "/machines/web0/restore?point=500", "Select time", "no route")
	expectPage(t, site, "/groups/g0/points/500", "no route")
	expectPage(t, site, "/groups/g0", "not known at the moment")
}

func TestFailoverIsOfferedUntilItHasSucceeded(t *testing.T) {
	f := withMachines(api.RoleProvider, 1)
	v := &visit{site: &Site{opt: Options{Source: f}}}
	plan := api.PlanStatus{PlanSummary: api.PlanSummary{Name: "shop", Groups: []api.PlanGroup{{ID: "g0"}}}}
	for _, c := range []struct {
		result        string
		away, offered bool
	}{{api.ResultFailed, true, true}, {api.ResultPassed, true, false}, {api.ResultPassed, false, true}} {
		f.machines.Items[0].Away = c.away
		runs := []api.Run{failedDrill, {RunSummary: api.RunSummary{Kind: api.RunFailover, Result: c.result}}}
		if offered := !v.planActions(plan, runs).FailedOver; offered != c.offered {
			t.Errorf("%+v: offered is %v", c, offered)
		}
	}
}

func BenchmarkMachinesPage(b *testing.B) {
	site := newSite(b, withMachines(api.RoleProvider, 400))
	size := 0
	for b.Loop() {
		size = get(b, site, "/").Body.Len()
	}
	b.ReportMetric(float64(size), "bytes/page")
}
