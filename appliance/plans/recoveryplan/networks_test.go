package recoveryplan

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestOnlyAMappingJoinsNetworks(t *testing.T) {
	bridges := map[string]string{"ovs": "br0", "ovs/dmz": "br1", "trunk": "trunk"}
	for _, c := range []struct{ network, portGroup, want, wantSame string }{
		{"ovs", "", "br0", "br0"}, {"ovs", "office", "br0", "br0"}, {"ovs", "dmz", "br1", "br1"},
		{"br2", "", "", "br2"}, {"br0", "", "", ""}, {"br2", "dmz", "", ""}, {"trunk", "dmz", "", ""}, {"", "", "", ""}, {"../x", "", "", ""},
	} {
		nic := api.MachineNIC{Network: c.network, PortGroup: c.portGroup}
		if got, same := (NetworkMap{bridges, false}).Bridge(nic), (NetworkMap{bridges, true}).Bridge(nic); got != c.want || same != c.wantSame {
			t.Errorf("%+v: got %q and %q", c, got, same)
		}
	}
}
