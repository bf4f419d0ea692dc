package web

import (
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// nodeWithVolumes returns a node that has one group of gateway gw1.
func nodeWithVolumes() *fake {
	f := &fake{status: manyGroups(1)}
	f.status.Role = api.RoleProvider

	g := &f.status.Groups[0]
	g.Name = "db"
	g.Gateway = &api.GatewayContact{Name: "gw1", State: api.GatewayHeard, Heard: f.status.Now}
	f.status.Volumes[0].GroupID = g.ID

	f.machines.Hosts = []api.MachineHost{
		{Gateway: "gw1", Page: "https://gw1.example:8480/"},
		{Gateway: "gw2", Page: "https://gw2.example:8480/"},
	}
	return f
}

// emptyGroupOf returns the default group of a gateway that has just made contact, or is lost.
func emptyGroupOf(gateway string, online bool) api.Group {
	contact := &api.GatewayContact{Name: gateway, State: api.GatewayHeard, Heard: time.Now()}
	if !online {
		contact.State, contact.UnheardSeconds = api.GatewaySilent, 60
	}
	return api.Group{ID: "of-" + gateway, Name: api.DefaultGroup, Gateway: contact}
}

func TestReadyMeansThatAGatewayCanServe(t *testing.T) {
	const ready, warning = "ready for a failover", "No gateway at this site could serve"
	f := nodeWithVolumes()
	site := newSite(t, f)
	expectPage(t, site, "/", warning, "!"+ready)

	f.machines.Hosts[1].Standby = true
	expectPage(t, site, "/", ready, "!"+warning)

	f.change(func(st *api.Status) { st.Groups = append(st.Groups, emptyGroupOf("gw2", false)) })
	expectPage(t, site, "/", warning, "!"+ready)
}

func TestNodeLeadsToTheMigrationAtTheGateway(t *testing.T) {
	f := nodeWithVolumes()
	f.status.Groups[0].Migration = "following"
	expectPage(t, newSite(t, f), "/groups/g0/migration", "started at gateway gw1, and is waiting for the cutover",
		"https://gw1.example:8480/groups/g0/migration", "!No migration", "!data-call")
}

func TestNodeSaysWhetherTheHomeIsBack(t *testing.T) {
	f := nodeWithVolumes()
	f.status.Groups[0].Gateway = &api.GatewayContact{Name: "gw2", Home: "gw1/db", State: api.GatewayHeard}
	f.status.Groups = append(f.status.Groups, emptyGroupOf("gw1", false))
	f.machines.Items = []api.MachineStatus{{
		Name:    "gw1-db",
		GroupID: "g0",
		Away:    true,
		Home:    api.MachinePlace{Gateway: "gw1"},
		Live:    api.MachinePlace{ServedBy: "gw2"},
	}}

	site := newSite(t, f)
	expectPage(t, site, "/", "Gateway gw1 is unreachable.")
	expectPage(t, site, "/failback?machine=gw1", "Gateway gw1 is unreachable.", "Start failback")

	f.failbacks = []api.FailbackRun{{
		FailbackScope: api.FailbackScope{Machine: "gw1"},
		Stage:         api.StageWaiting,
		WaitsFor:      []string{"gw1"},
		Machines:      []api.FailbackMachine{{Name: "gw1-db", GroupID: "g0", Home: "gw1", Served: true}},
	}}
	expectPage(t, site, "/failback?machine=gw1", "Authorize on gw1", "gw1 is unreachable at present")

	f.change(func(st *api.Status) { st.Groups[1] = emptyGroupOf("gw1", true) })
	expectPage(t, site, "/", "Gateway gw1 is online.")
	expectPage(t, site, "/failback?machine=gw1", "!unreachable")
}

func TestPlanOfVolumesSpeaksOfNoMachines(t *testing.T) {
	f := nodeWithVolumes()
	f.status.Plans = []api.PlanSummary{{Name: "shop", Groups: []api.PlanGroup{{ID: "g0", Serve: true}}}}
	site := newSite(t, f)
	expectPage(t, site, "/failover?plan=shop", "can serve its volumes", "Review failover", "!powered on", "!starting a machine")
	expectPage(t, site, "/move?plan=shop", "Move volumes", "!selected machines")
	expectPage(t, site, "/drill?plan=shop", "a sample of each volume", "!the machines")

	// After a cutover, the page is the same as without a plan.
	f.change(func(st *api.Status) { st.Groups[0].Elsewhere = &api.Elsewhere{From: "gw1/db"} })
	expectPage(t, site, "/failover", "!Review failover", `!<details id="disks"`)
}

func TestNewSiteLeadsToVolumesToo(t *testing.T) {
	f := nodeWithVolumes()
	f.status.Groups, f.status.Volumes = []api.Group{emptyGroupOf("gw1", true)}, nil
	f.status.Situation = &api.Situation{Stage: api.SiteEmpty, Level: "info", Text: "Nothing is protected yet."}
	f.machines.Hosts[1].Standby = true
	expectPage(t, newSite(t, f), "/", "Gateway gw1 is connected", "https://gw1.example:8480/volumes")
}

func TestRestoreLeadsToTheFormerGroup(t *testing.T) {
	f := &fake{status: manyGroups(2)}
	f.pointsAt = map[string]api.Snapshot{"g0": {Time: f.status.Now, Volumes: []api.SnapshotVolume{{Name: "vm1"}}}}

	site := newSite(t, f)
	expectPage(t, site, "/groups/g1/restore?volume=vm1&time=1+hour+ago", "/groups/g0/restore?time=", "Restore from group gateway-0/main")
	expectPage(t, site, "/groups/g1/restore?volume=other&time=1+hour+ago", "!Restore from group")
}

func TestMoveAsksBeforeItStopsMachines(t *testing.T) {
	f := nodeWithVolumes()
	site := newSite(t, f)
	expectPage(t, site, "/migrations", "Move gw1 to this site", "will serve", "!stop_machines")

	f.change(func(st *api.Status) { st.Groups[0].RoundSeconds = 30 })
	expectPage(t, site, "/migrations", "These machines will start here: gw1/db", `name="stop_machines"`, "!will serve")
}
