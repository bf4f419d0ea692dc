package failover

import (
	"bytes"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// A gateway's name selects the groups that it has lost with its data directory, but not those that
// have left it.
func TestSelectGroupsOfAGateway(t *testing.T) {
	site := standbySite{data: t.TempDir()}
	add := func(gateway, name string, c *rpc.Contact) {
		id := bytes.Repeat([]byte{byte(len(site.groups) + 1)}, 16)
		site.groups = append(site.groups, &rpc.GroupStatus{Group: id, GatewayName: gateway, Name: name, Contact: c})
	}

	add("gw", "running", &rpc.Contact{State: api.GatewaySilent})
	add("gw", "lost", &rpc.Contact{State: api.GatewaySilent, Policy: &rpc.GroupPolicy{Retired: true, Standby: api.StandbyRequired}})
	add("gw", "deleted", &rpc.Contact{State: api.GatewaySilent, Policy: &rpc.GroupPolicy{Retired: true, Standby: api.StandbyNone}})
	add("gw", "moved", &rpc.Contact{State: api.GatewayMoved})
	add("other", "running", &rpc.Contact{State: api.GatewaySilent})

	groups, err := site.selectGroups([]string{"gw"}, false)
	var got []string
	for _, g := range groups {
		got = append(got, g.GetGatewayName()+"/"+g.GetName())
	}

	if want := []string{"gw/lost", "gw/running"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("selected %v, %v; want %v", got, err, want)
	}
}
