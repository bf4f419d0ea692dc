package machineservice

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestPublish(t *testing.T) {
	on := func(path string) []*rpc.MachineDisk { return []*rpc.MachineDisk{{Path: path}} }
	for name, c := range map[string]struct {
		away, fenced             bool
		protector, gateway, path string
		want                     string // home, protector, and whether it is away
	}{
		"migrated":                      {gateway: "b", path: "/vm", want: "b b false"},
		"protected at the standby site": {away: true, gateway: "dr", path: "/standby", want: "a dr true"},
		"the source has come back":      {away: true, fenced: true, gateway: "a", path: "/vm", want: "a  true"},
		"brought home by hand":          {away: true, gateway: "a", path: "/vm", want: "a a false"},
		"a failback has just switched":  {protector: "dr", gateway: "dr", path: "/standby", want: "a dr false"},
	} {
		m := &rpc.MachineRecord{
			Kind:      api.SourceVM,
			Home:      &rpc.MachineHome{Gateway: "a", Disks: on("/vm")},
			Protector: c.protector,
		}

		if c.away {
			m.Live = &rpc.MachinePlace{Node: "p1", Disks: on("/standby")}
		}

		p := &api.Protection{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceVM}, Point: &api.Point{}}
		observation{
			holds:      !c.fenced,
			protection: p,
			place:      &rpc.MachineHome{Gateway: c.gateway, Domain: "web", Disks: on(c.path)},
		}.update(m, time.Now())

		if got := fmt.Sprintf("%s %s %v", m.Home.Gateway, m.Protector, m.Live != nil); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// idleVM returns the group of a VM whose newest point is a day old, and whose last round was 20
// seconds ago.
func idleVM(name string) *rpc.GroupStatus {
	id := ident.NewUUID()
	return &rpc.GroupStatus{
		Group:       id[:],
		Name:        name,
		GatewayName: "a",
		HeadTime:    time.Now().Add(-24 * time.Hour).UnixNano(),
		Volumes:     []*rpc.VolumeState{{Name: name + "-vda"}},
		Contact:     &rpc.Contact{State: api.GatewayHeard, LagMs: new(int64(20e3))},
		Machine: &rpc.MachineRecord{
			Name:      name,
			Kind:      api.SourceVM,
			Protector: "a",
			EveryMs:   30e3,
			Home:      &rpc.MachineHome{Gateway: "a", Domain: name, Libvirt: "qemu:///system"},
		},
	}
}

func listAtNode(groups ...*rpc.GroupStatus) (list []api.MachineStatus) {
	for _, f := range currentMachines(judge.AllFromCluster(&rpc.StatusReply{Groups: groups}, nil, time.Now())) {
		list = append(list, judge.Machine(f).MachineStatus)
	}
	return list
}

func TestStates(t *testing.T) {
	failOver := func(g *rpc.GroupStatus) {
		fence := chain.FailedOver(ident.GroupID{UUID: ident.UUID(g.Group)})
		g.Gateway, g.Machine.Protector, g.Machine.Live = fence[:], "", &rpc.MachinePlace{Node: "p1", Term: 2}
	}

	for want, change := range map[string]func(*rpc.GroupStatus){
		"protected true 20: ":                              func(*rpc.GroupStatus) {},
		"protected true 80: ":                              func(g *rpc.GroupStatus) { g.Contact.State, g.Contact.AgeMs = api.GatewayStopped, new(int64(60e3)) },
		"overdue true 86400: weir protect show web":        func(g *rpc.GroupStatus) { *g.Contact.LagMs = 0 },
		"unprotected false 0: weir protect vm web --reuse": func(g *rpc.GroupStatus) { g.Machine.Protector = "" },
		"unprotected true 20: weir failover web":           func(g *rpc.GroupStatus) { g.Contact.State = api.GatewaySilent },
		"failed-over false 0: weir failback web":           failOver,
		"two-copies false 0: virsh -c qemu:///system destroy --domain web": func(g *rpc.GroupStatus) {
			failOver(g)
			g.Machine.SetSighting("a", rpc.SightingPaused, nil)
		},
	} {
		g := idleVM("web")
		change(g)
		m := listAtNode(g)[0]
		if got := fmt.Sprintf("%s %v %d: %s", m.State, m.Recovery.Loss.Known, int(m.Recovery.Loss.Seconds)/20*20, m.Next); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func BenchmarkListOf400(b *testing.B) {
	var groups []*rpc.GroupStatus
	for i := range 400 {
		groups = append(groups, idleVM(fmt.Sprint("vm", i)))
	}
	for b.Loop() {
		listAtNode(groups...)
	}
}
