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
	"github.com/weirstor/weir/appliance/plans/drillnet"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
)

func (m *machine) networks() recoveryplan.NetworkMap {
	run := m.runRecord.current()
	return recoveryplan.NetworkMap{Bridges: run.Networks, Same: run.SameNetworks}
}

// connectToBridges connects the NICs of a move or a failover. A NIC whose network is not mapped is
// left out, because a machine without one of its networks is more useful in a disaster than no
// machine.
func (m *machine) connectToBridges(ctx context.Context, hardware *hostconfig.Machine) {
	networks, nics := m.networks(), hardware.Definition.NICs
	hardware.Definition.NICs = nil

	for i, nic := range nics {
		bridge := networks.Bridge(nic)
		if bridge == "" {
			m.warn("Network interface %d was left out, because the plan has no bridge for network %s.", i+1, recoveryplan.NetworkOf(nic))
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

// connectToSwitch connects the NICs of a drill's machine. If its QEMU process already exists, the
// switch takes over its tunnels.
func (m *machine) connectToSwitch(ctx context.Context, hardware *hostconfig.Machine, exists bool) (err error) {
	var tunnels map[string]hostconfig.Tunnel
	if exists {
		if tunnels, err = m.domain.Tunnels(ctx); err != nil {
			return err
		}
	}

	networks := m.networks()
	hardware.Definition.NICs = slices.Clone(hardware.Definition.NICs)

	for i := range hardware.Definition.NICs {
		nic := &hardware.Definition.NICs[i]
		nic.MAC = cmp.Or(nic.MAC, generatedMAC(m.plan.Group, i))
		mac, err := net.ParseMAC(nic.MAC)
		if err != nil || len(mac) != len(drillnet.MAC{}) {
			return fmt.Errorf("%q is not a MAC address", nic.MAC)
		}

		// Networks that the plan maps to one bridge are one network.
		port := drillnet.NIC{
			Machine: m.plan.Group,
			MAC:     drillnet.MAC(mac),
			Network: cmp.Or(networks.Bridge(*nic), "unmapped "+recoveryplan.NetworkOf(*nic)),
			Tunnel:  drillnet.Tunnel{Switch: tunnels[mac.String()].Remote, Machine: tunnels[mac.String()].Local},
		}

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

// checkedAddresses returns the addresses in the port checks of a machine that the drill may offer
// by DHCP.
func checkedAddresses(plan api.PlanMachine) (addresses []netip.Addr) {
	for _, c := range plan.Checks {
		if target, err := netip.ParseAddrPort(c.Argument); c.Kind == api.CheckPort && !c.Static && err == nil && target.Addr().Is4() {
			addresses = append(addresses, target.Addr())
		}
	}
	return addresses
}
