package vmservice

import (
	"bytes"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestAdoptedName(t *testing.T) {
	const qualified = "dns.id-abababab"
	long := strings.Repeat("x", nameMax)
	for name, c := range map[string]struct {
		group, machine, holder, self string
		away, taken                  bool
		want                         string
	}{
		"the only one":             {"dns", "dns", "gw2", "dr", true, false, "dns"},
		"the second of two":        {"dns", "gw2-dns", "gw2", "dr", true, true, qualified},
		"the second arrives first": {"dns", "gw2-dns", "gw2", "dr", true, false, qualified},
		"a local group":            {"dns", "dns", "gw2", "dr", true, true, qualified},
		"back at home":             {qualified, "gw2-dns", "dr", "gw2", false, false, "dns"},
		"its home has a new one":   {qualified, "gw2-dns", "dr", "gw2", false, true, qualified},
		"migrated":                 {"dns", "gw2-dns", "gw2", "gw3", false, false, "dns"},
		"migrated to its namesake": {"dns", "gw2-dns", "gw2", "gw1", false, true, qualified},
		"a rebuilt holder":         {qualified, "gw2-dns", "dr", "dr", true, false, qualified},
		"the longest name":         {long, "gw2-" + long, "gw2", "dr", true, true, long + ".id-abababab"},
	} {
		g := &rpc.GroupStatus{
			Group:       bytes.Repeat([]byte{0xab}, 16),
			Name:        c.group,
			GatewayName: c.holder,
			Machine:     &rpc.MachineRecord{Name: c.machine, Home: &rpc.MachineHome{Gateway: "gw2"}},
		}

		if c.away {
			g.Machine.Live = &rpc.MachinePlace{}
		}

		got := adoptedName(g, c.self, c.taken)
		if got != c.want || !validName(got, longestDisk) {
			t.Errorf("%s: got %s, want the valid name %s", name, got, c.want)
		}
		if volume := api.MachineVolume(got, "vda"); volume != api.MachineVolume(c.group, "vda") {
			t.Errorf("%s: the volume has become %s", name, volume)
		}
	}
}
