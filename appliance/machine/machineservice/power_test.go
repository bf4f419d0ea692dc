package machineservice

import (
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestRecordKeepsTheTimeOfTheShutdown(t *testing.T) {
	m := &rpc.MachineRecord{}
	for i, c := range []struct {
		seen, want string
		stopped    int64
	}{{"", "", 0}, {"off", "off", 0}, {"running", "running", 0}, {"", "running", 0}, {"off", "off", 4}, {"", "off", 4}, {"off", "off", 4}, {"running", "running", 0}} {
		o := observation{
			holds:      true,
			protection: &api.Protection{},
			place:      &rpc.MachineHome{Gateway: "gw", Power: c.seen},
		}
		if o.update(m, time.Unix(0, int64(i))); m.Home.Power != c.want || m.Home.Stopped != c.stopped {
			t.Errorf("observation %d: %v, want %+v", i, m.Home, c)
		}
	}
}
