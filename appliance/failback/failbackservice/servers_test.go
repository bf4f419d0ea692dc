package failbackservice

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestGrantsForServers(t *testing.T) {
	here, elsewhere := &rpc.MachinePlace{Node: "p1"}, &rpc.MachinePlace{Node: "p2"}
	for i, c := range []struct {
		kind, contact, sighting string
		live, former            *rpc.MachinePlace
		grant, withdraw         bool
	}{
		{api.SourceServer, api.GatewayMoved, "", here, nil, true, false},
		{api.SourceVM, api.GatewayMoved, "", here, nil, true, false},
		{api.SourceOther, api.GatewayMoved, "", here, nil, false, false},
		{api.SourceServer, api.GatewayMoved, "", elsewhere, here, false, false},
		{api.SourceServer, "heard", rpc.SightingLeft, nil, here, false, false},
		{api.SourceServer, "heard", "", nil, here, false, true},
		{api.SourceServer, "heard", "", nil, elsewhere, false, false},
		{api.SourceVM, "heard", "", nil, here, false, false},
	} {
		m := &rpc.MachineRecord{Kind: c.kind, Live: c.live, Former: []*rpc.MachinePlace{c.former}}
		m.SetSighting("dr", c.sighting, nil)
		g := &rpc.GroupStatus{GatewayName: "gw1", Contact: &rpc.Contact{State: c.contact}, Machine: m}
		if awaitsAdoption(g, "p1") != c.grant || hasReturned(g, "p1", "dr") != c.withdraw {
			t.Errorf("case %d: want grant %t, withdraw %t", i, c.grant, c.withdraw)
		}
	}
}

func TestOnlyAStoppedCopyLeavesItsClone(t *testing.T) {
	for live, want := range map[*rpc.MachinePlace]bool{
		{Node: "p1", Clone: "c"}:                    true,
		{Node: "p1", Clone: "c", Running: true}:     false,
		{Node: "p1", Clone: "c", Outage: "crashed"}: false,
		{Node: "p2", Clone: "c"}:                    false,
		{Node: "p1"}:                                false,
	} {
		g := &rpc.GroupStatus{
			GatewayName: "dr",
			Machine: &rpc.MachineRecord{
				Kind:      api.SourceServer,
				Protector: "dr",
				Live:      live,
			},
		}
		if isOffOnClone(g, "p1") != want {
			t.Errorf("%v: want %t", live, want)
		}
	}
}
