package describe

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestHomeNames(t *testing.T) {
	served := &rpc.GroupStatus{
		Name:        "gw1-main",
		GatewayName: "gw2",
		Machine: &rpc.MachineRecord{
			Name: "gw1-main",
			Home: &rpc.MachineHome{Gateway: "gw1", Group: "main"},
			Live: &rpc.MachinePlace{Gateway: "gw2"},
		},
	}

	for _, c := range []struct {
		what  string
		other *rpc.GroupStatus
		want  api.HomeName
	}{
		{"an unrelated group", &rpc.GroupStatus{GatewayName: "gw2", Name: "main"}, api.HomeName{Title: "gw1/main", InCommands: true}},
		{"a new group at the home", &rpc.GroupStatus{GatewayName: "gw1", Name: "main"}, api.HomeName{Title: "gw1/main"}},
		{"a user's group of that name", &rpc.GroupStatus{GatewayName: "gw3", Name: "gw1-main"}, api.HomeName{}},
	} {
		if got := HomeNames([]*rpc.GroupStatus{served, c.other})["gw1-main"]; got != c.want {
			t.Errorf("beside %s: got %+v, want %+v", c.what, got, c.want)
		}
	}
}
