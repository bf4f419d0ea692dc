package recoveryplan

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestFormatKeepsThePlan(t *testing.T) {
	for _, source := range []string{sample(t), `{name: "null", on: kvm2, other_networks: none, exclude: gw1/wiki, drill: {every: 90m}, drill_space: 1234567, objective: 1h10m,
		networks: {"a: \"b\"": "010"}, steps: [{others: gw1, memory: 1536M, wait: 10s}, {group: gw1/db, start: never, check: ["run echo '#' \"}\"", port 10.0.0.1:22 static]}]}`} {
		free := site
		free.Planned = nil
		want, err := Parse([]byte(source), free)
		if got, again := Parse([]byte(Format(want)), free); err != nil || again != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v, %v\nis written as\n%s\nwhich is %+v, %v", want, err, Format(want), got, again)
		}
	}
}

func TestDraftJoinsNoNetworks(t *testing.T) {
	nicsOf := func(kind string, nics ...api.MachineNIC) []NIC {
		var m api.Machine
		m.Definition.NICs = nics
		return NICsOf(kind, m)
	}
	several := nicsOf(api.SourceVM, []api.MachineNIC{{Network: "br0"}, {Network: "br1"}, {Network: "VM Network: 1"}, {Network: "ovs", PortGroup: "dmz"}}...)
	server := nicsOf(api.SourceServer, api.MachineNIC{Network: "eno1"})

	for _, c := range []struct {
		nics         []NIC
		bridge, want string
	}{
		{several, "", "map[br0:br0 br1:br1]"},
		{several[2:], "", "map[]"},
		{several[2:3], "", "map[VM Network: 1:br0]"},
		{server, "", "map[eno1:br0]"},
		{append(server, several[0]), "", "map[br0:br0]"},
		{several, "lan", "map[VM Network: 1:lan br0:lan br1:lan ovs/dmz:lan]"},
	} {
		source := Complete(Format(Draft("shop", "kvm2", c.nics, []string{"gw1/db", "gw1/wiki"}, &api.PlanOthers{})), c.bridge, []string{"agent"})
		p, err := Parse([]byte(source), site)
		if later := (NetworkMap{p.Networks, p.SameNetworks}).Bridge(api.MachineNIC{Network: "management"}); later != "" {
			t.Errorf("a network that appears later is connected to %s:\n%s", later, source)
		}
		if err != nil || len(p.Machines) != 2 || p.Others.Step != 1 || len(p.Others.Checks) != 1 || p.Machines[1].Hypervisor != "kvm2" || p.Drill.At != "02:00" || fmt.Sprint(p.Networks) != c.want {
			t.Errorf("%s\n%+v, %v", source, p, err)
		}
	}
}
