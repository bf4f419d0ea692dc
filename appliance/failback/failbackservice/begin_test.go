package failbackservice

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestChoiceOfMachinesAndHomes(t *testing.T) {
	st := &rpc.StatusReply{Hosts: []*rpc.HostRecord{{Role: rights.Gateway, Name: "gw3"}, {Role: rights.Gateway, Name: "dr"}, {Role: rights.Node, Name: "p1"}}}
	var order []api.RunMachine
	add := func(name, kind, home string, live *rpc.MachinePlace) {
		id := ident.NewUUID()
		order = append(order, api.RunMachine{GroupID: id.String()})

		st.Groups = append(st.Groups, &rpc.GroupStatus{
			Group:       id[:],
			GatewayName: "dr",
			Machine: &rpc.MachineRecord{
				Name:      name,
				Kind:      kind,
				Home:      &rpc.MachineHome{Gateway: home},
				Live:      live,
				Protector: "dr",
			},
		})
	}

	add("db", api.SourceVM, "gw1", &rpc.MachinePlace{Node: "p1", Clone: "c"})
	add("web", api.SourceVM, "gw2", &rpc.MachinePlace{Node: "p1"})
	add("wiki", api.SourceVM, "gw1", nil)
	add("erp", api.SourceServer, "gw1", &rpc.MachinePlace{Node: "p1"})

	for _, c := range []struct {
		node, to, homes string
		err             error
	}{
		{"p1", "", "[gw1 gw2]", nil},
		{"p1", "gw3", "[gw3 gw3]", nil},
		{"p1", "gw2=gw3", "[gw1 gw3]", nil},
		{"p1", "gw9=gw3", "", api.ErrInvalid},
		{"p1", "p1", "", api.ErrNotFound},
		{"p1", "dr", "", api.ErrConflict},
		{"p2", "", "", api.ErrConflict},
	} {
		r := &failback.Record{Node: c.node}
		notes, err := Components{}.addMachines(r, st, order, api.FailbackScope{Plan: "shop"})
		if err == nil {
			err = replaceHomes(r, st, strings.Fields(c.to))
		}

		var homes []string
		for _, m := range r.Machines {
			homes = append(homes, m.Home)
		}

		if !errors.Is(err, c.err) || err == nil && (fmt.Sprint(homes) != c.homes || len(notes) != 1 || !strings.Contains(notes[0], "erp is left out")) {
			t.Errorf("%+v: homes %s, notes %q, %v", c, homes, notes, err)
		}
	}
}
