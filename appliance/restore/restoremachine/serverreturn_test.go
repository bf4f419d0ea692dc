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
		want, withLoss  string
	}{
		{"dr", "heard", "left", "off", false, allowed, allowed},
		{"dr", "heard", "protected", "off", true, "copy is running", "copy is running"},
		{"dr", "heard", "left", "off", true, "copy is running", "copy is running"},
		{"dr", "heard", "protected", "off", false, "not yet sent", allowed},
		{"dr", "heard", "left", "running", false, "original server", "original server"},
		{"dr", "silent", "left", "off", false, "unreachable", allowed},
		{"dr", "silent", "protected", "off", true, "unreachable", allowed},
		{"gw1", "moved", "left", "off", false, "no gateway protects", allowed},
		{"gw1", "heard", "left", "running", false, allowed, allowed},
		{"gw1", "heard", "off", "off", false, "no gateway protects", allowed},
	} {
		m := &rpc.MachineRecord{Live: &rpc.MachinePlace{Running: c.runs}}
		m.SetSighting("dr", c.standby, nil)
		m.SetSighting("gw1", c.home, nil)
		g := &rpc.GroupStatus{Name: "db", GatewayName: c.holder, Contact: &rpc.Contact{State: c.contact}, Machine: m}
		a := absentServerOf(&rpc.StatusReply{Groups: []*rpc.GroupStatus{g}}, g, "gw1")
		if !strings.Contains(fmt.Sprint(a.check(false)), c.want) || !strings.Contains(fmt.Sprint(a.check(true)), c.withLoss) {
			t.Errorf("%+v: %v; with --no-undo: %v", c, a.check(false), a.check(true))
		}
	}
}
