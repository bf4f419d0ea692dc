package planrun

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/recovery/drillnet"
)

// networkOf returns the name under which a plan maps the network of a NIC.
func networkOf(nic api.MachineNIC) string { return cmp.Or(machinedef.NetworkName(nic), "default") }

// bridgeOf returns the bridge to which a plan maps a NIC, or "". A port group without its own mapping has that of its network.
func bridgeOf(nic api.MachineNIC, bridges map[string]string) string {
	return cmp.Or(bridges[networkOf(nic)], bridges[nic.Network])
}

// Networks returns the names that a plan must map for a machine.
func Networks(d api.MachineDefinition) (names []string) {
	for _, nic := range d.NICs {
		names = append(names, networkOf(nic))
	}
	return names
}

// connectToBridges connects the NICs of a move or a failover. A NIC whose network is not mapped is left out, because a machine
// without one of its networks is more useful in a disaster than no machine.
func (m *machine) connectToBridges(ctx context.Context, hardware *hostconfig.Machine) {
	bridges, nics := m.journal.current().Networks, hardware.Definition.NICs
	hardware.Definition.NICs = nil
	for i, nic := range nics {
		bridge := bridgeOf(nic, bridges)
		if bridge == "" {
			m.warn("Network interface %d was left out, because the plan has no bridge for network %s.", i+1, networkOf(nic))
			continue
		}
		hardware.Definition.NICs = append(hardware.Definition.NICs, nic)
		network := hostconfig.Network{Bridge: bridge}
		if exists, _ := m.host.Network(ctx, bridge); exists {
			network = hostconfig.Network{Libvirt: bridge}
		}
		hardware.Networks = append(hardware.Networks, network)
	}
}

// connectToSwitch connects the NICs of a drill's machine. If its QEMU process already exists, the switch takes over its tunnels.
func (m *machine) connectToSwitch(ctx context.Context, hardware *hostconfig.Machine, exists bool) (err error) {
	var tunnels map[string]hostconfig.Tunnel
	if exists {
		if tunnels, err = m.domain.Tunnels(ctx); err != nil {
			return err
		}
	}
	bridges := m.journal.current().Networks
	hardware.Definition.NICs = slices.Clone(hardware.Definition.NICs)
	for i := range hardware.Definition.NICs {
		nic := &hardware.Definition.NICs[i]
		nic.MAC = cmp.Or(nic.MAC, generatedMAC(m.plan.Group, i))
		mac, err := net.ParseMAC(nic.MAC)
		if err != nil || len(mac) != len(drillnet.MAC{}) {
			return fmt.Errorf("%q is not a MAC address", nic.MAC)
		}
		// Networks that the plan maps to one bridge are one network.
		port := drillnet.NIC{Machine: m.plan.Group, MAC: drillnet.MAC(mac), Network: cmp.Or(bridgeOf(*nic, bridges), "unmapped "+networkOf(*nic)),
			Tunnel: drillnet.Tunnel{Switch: tunnels[mac.String()].Remote, Machine: tunnels[mac.String()].Local}}
		if i == 0 {
			port.Expected = checkedAddresses(m.plan)
		}
		tunnel, err := m.network.Attach(port)
		if err != nil {
			return err
		}
		hardware.Networks = append(hardware.Networks, hostconfig.Network{Tunnel: hostconfig.Tunnel{Local: tunnel.Machine, Remote: tunnel.Switch}})
	}
	return nil
}

// generatedMAC returns an address for a NIC that has none. It is the same when a run resumes.
func generatedMAC(group string, index int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d", group, index))
	return net.HardwareAddr(append([]byte{0x52}, sum[:5]...)).String()
}

// checkedAddresses returns the addresses in the port checks of a machine that the drill may offer by DHCP.
func checkedAddresses(plan api.PlanMachine) (addresses []netip.Addr) {
	for _, c := range plan.Checks {
		if target, err := netip.ParseAddrPort(c.Argument); c.Kind == api.CheckPort && !c.Static && err == nil && target.Addr().Is4() {
			addresses = append(addresses, target.Addr())
		}
	}
	return addresses
}
