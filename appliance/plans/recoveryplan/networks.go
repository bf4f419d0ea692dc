package recoveryplan

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// NetworkOf returns the name under which a plan maps the network of a NIC.
func NetworkOf(nic api.MachineNIC) string { return cmp.Or(machinedef.NetworkName(nic), "default") }

// NetworkMap has the fields Networks and SameNetworks of a plan or a run.
type NetworkMap struct {
	Bridges map[string]string
	Same    bool
}

// Bridge returns the bridge or libvirt network for a NIC, or "". Only an entry in Bridges can join
// two networks: no network gets the bridge of its own name if another is mapped to that, and port
// groups share a bridge only if their network is mapped to another name.
func (n NetworkMap) Bridge(nic api.MachineNIC) string {
	switch own, parent := n.Bridges[NetworkOf(nic)], n.Bridges[nic.Network]; {
	case own != "":
		return own
	case parent != "" && parent != nic.Network:
		return parent
	case !n.Same || nic.PortGroup != "" || !bridgeName.MatchString(nic.Network) || slices.Contains(slices.Collect(maps.Values(n.Bridges)), nic.Network):
		return ""
	}
	return nic.Network
}
