package restoremachine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestWhenAServerMayReturn(t *testing.T) {
	const allowed = "<nil>"
	for _, c := range []struct {
		holder, contact string
		standby, home   string // the sightings
		runs            bool
		unreadable      bool // the provider cannot read the newest point
		want, withLoss  string
	}{
		{"dr", "heard", "left", "off", false, false, allowed, allowed},
		{"dr", "heard", "protected", "off", true, false, "copy is running", "copy is running"},
		{"dr", "heard", "left", "off", true, false, "copy is running", "copy is running"},
		{"dr", "heard", "protected", "off", false, false, "not yet sent", allowed},
		{"dr", "heard", "left", "running", false, false, "original server", "original server"},
		{"dr", "heard", "left", "off", false, true, "cannot read the newest writes", allowed},
		{"dr", "silent", "left", "off", false, false, "unreachable", allowed},
		{"dr", "silent", "protected", "off", true, false, "unreachable", allowed},
		{"gw1", "moved", "left", "off", false, false, "no gateway protects", allowed},
		{"gw1", "heard", "left", "running", false, false, allowed, allowed},
		{"gw1", "heard", "off", "off", false, false, "no gateway protects", allowed},
	} {
		m := &rpc.MachineRecord{Live: &rpc.MachinePlace{Running: c.runs}}
		m.SetSighting("dr", c.standby, nil)
		m.SetSighting("gw1", c.home, nil)
		g := &rpc.GroupStatus{Name: "db", GatewayName: c.holder, Contact: &rpc.Contact{State: c.contact}, Machine: m}
		if c.unreadable {
			g.Number, g.Stalled = 2, &rpc.Stuck{Number: 1}
		}

		a := absentServerOf(&rpc.StatusReply{Groups: []*rpc.GroupStatus{g}}, g, "gw1")
		if !strings.Contains(fmt.Sprint(a.check(false)), c.want) || !strings.Contains(fmt.Sprint(a.check(true)), c.withLoss) {
			t.Errorf("%+v: %v; with --no-undo: %v", c, a.check(false), a.check(true))
		}
	}
}
