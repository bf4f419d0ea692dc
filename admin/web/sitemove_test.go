package web

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestNodeOffersOnlyTheNextStepOfAMove(t *testing.T) {
	const move, finish, protect = `"POST /api/v1/moves"`, `"POST /api/v1/moves/finish"`, "weir setup standby"
	f := nodeWithVolumes()
	f.machines.Hosts[1].Standby = true
	site := newSite(t, f)
	setGateway := func(c api.GatewayContact) { f.change(func(st *api.Status) { st.Groups[0].Gateway = &c }) }
	expectPage(t, site, "/migrations", "https://gw1.example:8480/volumes", move, "!"+finish, "!"+protect)

	setGateway(api.GatewayContact{Name: "gw1", State: api.GatewaySilent})
	expectPage(t, site, "/migrations", "cannot send the last writes", "!data-call")

	// A failback is still possible, so the volumes need no other site yet.
	setGateway(api.GatewayContact{Name: "gw2", Home: "gw1/db", State: api.GatewayHeard})
	f.change(func(st *api.Status) { st.Groups[0].Recovery.OneComputer = true })
	f.machines.Items = []api.MachineStatus{{
		Name:    "gw1-db",
		GroupID: "g0",
		Away:    true,
		Home:    api.MachinePlace{Gateway: "gw1"},
		Live:    api.MachinePlace{ServedBy: "gw2"},
	}}
	expectPage(t, site, "/migrations", finish, "!"+move, "!"+protect)
	expectPage(t, site, "/", "/migrations#finish-gw1")

	setGateway(api.GatewayContact{Name: "gw2", State: api.GatewayHeard})
	f.machines.Items = nil
	expectPage(t, site, "/migrations", protect, "!data-call")

	// Another node has a copy.
	f.change(func(st *api.Status) { st.Groups[0].Recovery.OneComputer = false })
	expectPage(t, site, "/migrations", "!"+protect, "!data-call")
}
