package web

import (
	"net/url"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// withLostHost returns a node with web0 and web1 on the unreachable host gw1, and web2 on gw2.
func withLostHost() *fake {
	f := withMachines(api.RoleProvider, 3)
	f.machines.Items[0].State, f.machines.Items[1].Power, f.machines.Items[2].Home.Gateway = api.MachineUnprotected, api.PowerOff, "gw2"
	f.status.Health = api.Health{State: api.HealthFailed, Rule: api.RuleGatewaySilent, Reason: "gateway gw1 is silent"}

	f.status.Situation = &api.Situation{
		Stage:    api.SiteHostLost,
		Level:    "error",
		Text:     "Host gw1 is unreachable.",
		Hosts:    []string{"gw1"},
		Step:     api.StepFailOver,
		Label:    "Fail over",
		Link:     "/failover?plan=shop",
		Explains: []string{api.RuleGatewaySilent + " gw1"},
	}

	return f
}

func TestBannersAgreeWithTheSituation(t *testing.T) {
	f := withLostHost()
	f.status.Alerts = []api.Alert{{
		Rule:    api.RuleGatewaySilent,
		Subject: "gw1",
		Text:    "no contact",
	}, {
		Rule:    api.RuleScrambled,
		Subject: "web2",
		Text:    "looks encrypted",
	}}

	site := newSite(t, f)
	for _, path := range []string{"/", "/overview"} {
		expectPage(t, site, path, "Host gw1 is unreachable.", `class="button" href="/failover?plan=shop"`, "<details", "gateway gw1 is silent", "</details>",
			"looks encrypted", "!No problems", "!See what a failover")
	}

	expectPage(t, site, "/", "Host unreachable", "!Unprotected")
}

func TestOutdatedVMsAreNotOffered(t *testing.T) {
	f := withMachines(api.RoleProvider, 1)
	m := &f.machines.Items[0]
	m.Away, m.State, m.Copies = true, api.MachineTwoCopies, []api.MachinePlace{{
		Gateway: "gw1",
		Domain:  "web0",
		Power:   "paused",
	}}
	f.machines.Hosts[0].Unprotected = []api.UnprotectedVM{{Name: "web0"}, {Name: "new"}}
	expectPage(t, newSite(t, f), "/", "outdated copy on gw1 is paused", "Protect new", "!Protect web0")
}

func TestFailoverReview(t *testing.T) {
	f := withLostHost()
	site := newSite(t, f)
	for _, path := range []string{"/failover", "/failover?plan=shop", "/failover?host=gw1", "/failover?machine=web0&machine=web1"} {
		expectPage(t, site, path, "1 machine will start", "web1 will be set up here, but not started", "Not affected: web2", "15 Nov 2023", "dmz on br1", "Stays off",
			`name="machines" value="g0,g1"`, "Fail over 2 machines", "!Review failover")
	}

	expectPage(t, site, "/failover?machine=web2&time=2023-11-15T14:43:20Z", "everything later", `value="g2"`, `name="time" value="2023-11-15T14:43:20Z"`)
	expectPage(t, site, "/failover?choose=1", "checked> web0", "data-skip> web2", "Review failover", "!/failover\" data-job")
	expectPage(t, site, "/failover?time=noon", "RFC 3339", "!/failover\" data-job")
	f.machines.Items[2].Away = true // an empty selection would fail over every machine
	expectPage(t, site, "/failover?machine=web2", "nothing to fail over", "!/failover\" data-job")
	f.machines.Items[1].Plan = ""
	expectPage(t, site, "/failover", "web1 will not start", "Fail over 1 machine")
	expectPage(t, site, "/failover?machine=web1", "in no recovery plan")
	expectPage(t, site, "/drill?host=gw2", "plans/shop/drill", "data-skip> web0", "checked> web2")
	expectPage(t, site, "/move?machine=web0", "plans/shop/cutover", "checked> web0", "data-skip> web2")
}

func TestLinksLeadBack(t *testing.T) {
	const from = "https://p1:8480/protect"
	expectPage(t, newSite(t, withMachines(api.RoleProvider, 0)), from, `class="button" href="https://gw1.example:8480/protect?back=`+url.QueryEscape(from))
	gateway := newSite(t, withMachines(api.RoleGateway, 1))
	expectPage(t, gateway, "/protect?done=1&back="+url.QueryEscape(from), `href="`+from+`">Back to p1:8480`)
	for _, back := range []string{"javascript:alert(1)", "//p1", "https://p1@other.example/"} {
		expectPage(t, gateway, "/protect?done=1&back="+url.QueryEscape(back), "!Back to", "!Return to")
	}
}
