package hostconfig

import (
	"fmt"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/target/shell"
)

func hasPosition(nic machinedef.NIC) bool { return nic.PCI != api.PCIPosition{} }

// addInterfaces adds the network interfaces, and the PCI bridges that the positions of all devices
// need.
func (m *Machine) addInterfaces(devices *libvirtxml.DomainDeviceList) {
	for i, b := range machinedef.Bridges(m.Definition) {
		address := newAddressXML(b.Bus, b.Slot, b.Function)
		if b.Bus == 0 && b.Function == 0 {
			address.PCI.MultiFunction = "on"
		}
		devices.Controllers = append(devices.Controllers, libvirtxml.DomainController{
			Type:    "pci",
			Index:   new(uint(i + 1)),
			Model:   string(b.Kind),
			Address: address,
		})
	}

	for i, nic := range m.Definition.NICs {
		devices.Interfaces = append(devices.Interfaces, newInterfaceXML(nic, m.Networks[i]))
	}
}

func newAddressXML(bus, slot, function int) *libvirtxml.DomainAddress {
	return &libvirtxml.DomainAddress{PCI: &libvirtxml.DomainAddressPCI{
		Bus:      new(uint(bus)),
		Slot:     new(uint(slot)),
		Function: new(uint(function)),
	}}
}

func newInterfaceXML(nic machinedef.NIC, n Network) libvirtxml.DomainInterface {
	x := libvirtxml.DomainInterface{Model: &libvirtxml.DomainInterfaceModel{Type: string(nic.Model)}, Source: &libvirtxml.DomainInterfaceSource{}}
	if nic.MAC != "" {
		x.MAC = &libvirtxml.DomainInterfaceMAC{Address: nic.MAC}
	}

	switch {
	case n.Bridge != "":
		x.Source.Bridge = &libvirtxml.DomainInterfaceSourceBridge{Bridge: n.Bridge}
	case n.Libvirt != "":
		x.Source.Network = &libvirtxml.DomainInterfaceSourceNetwork{Network: n.Libvirt}
	default:
		local, remote := n.Tunnel.Local, n.Tunnel.Remote
		x.Source.UDP = &libvirtxml.DomainInterfaceSourceUDP{
			Address: remote.Addr().Unmap().String(),
			Port:    uint(remote.Port()),
			Local:   &libvirtxml.DomainInterfaceSourceLocal{Address: local.Addr().Unmap().String(), Port: uint(local.Port())},
		}
	}

	if hasPosition(nic) {
		x.Address = newAddressXML(nic.PCI.Bus, nic.PCI.Slot, 0)
	}
	if nic.ACPIIndex != 0 {
		x.ACPI = &libvirtxml.DomainDeviceACPI{Index: uint(nic.ACPIIndex)}
	}
	if n.Unplugged || nic.LinkDown {
		x.Link = &libvirtxml.DomainInterfaceLink{State: "down"}
	}
	return x
}

// nicOptions returns QEMU's options for the network interfaces with a position, and for the others.
func (m *Machine) nicOptions() (placed, others []string) {
	if len(m.Networks) == 0 {
		return nil, []string{"-nic none"}
	}

	for i, nic := range m.Definition.NICs {
		device := string(nic.Model)
		if nic.Model == api.NICVirtio {
			device += "-net-pci"
		}

		option := fmt.Sprintf("-netdev %s -device %s,netdev=net%d", shell.Word(fmt.Sprintf("%s,id=net%d", netdev(nic, m.Networks[i]), i)), device, i)
		if nic.MAC != "" {
			option += ",mac=" + nic.MAC
		}
		if nic.ACPIIndex != 0 {
			option += fmt.Sprintf(",acpi-index=%d", nic.ACPIIndex)
		}

		if hasPosition(nic) {
			placed = append(placed, option+m.addressOptions(nic.PCI.Bus, nic.PCI.Slot, 0))
		} else {
			others = append(others, option)
		}
	}

	return placed, others
}

func netdev(nic machinedef.NIC, n Network) string {
	switch {
	case n.Unplugged || nic.LinkDown:
		return "user,restrict=on" // the command line cannot take a link down
	case n.Bridge != "":
		return "bridge,br=" + escapeCommas(n.Bridge)
	case n.Libvirt != "":
		return "user,restrict=on" // otherwise the guest reaches this computer's ports with QEMU's rights
	}
	return fmt.Sprintf("socket,udp=%s,localaddr=%s", n.Tunnel.Remote, n.Tunnel.Local)
}

func (m *Machine) bridgeOptions() (parts []string) {
	for i, b := range machinedef.Bridges(m.Definition) {
		var device string
		switch b.Kind {
		case api.BridgeRootPort:
			device = fmt.Sprint("pcie-root-port,chassis=", i+1)
		case api.BridgePCI:
			device = fmt.Sprint("pci-bridge,chassis_nr=", i+1)
		case api.BridgePCIeToPCI:
			device = "pcie-pci-bridge"
		case machinedef.DMIBridge:
			device = "i82801b11-bridge"
		}

		if b.Bus == 0 && b.Function == 0 {
			device += ",multifunction=on"
		}

		parts = append(parts, fmt.Sprintf("-device %s,id=pci.%d%s", device, i+1, m.addressOptions(b.Bus, b.Slot, b.Function)))
	}

	return parts
}

func (m *Machine) addressOptions(bus, slot, function int) string {
	name := fmt.Sprint("pci.", bus)
	if bus == 0 && machinedef.Chipset(m.Definition) == api.ChipsetQ35 {
		name = "pcie.0"
	}
	return fmt.Sprintf(",bus=%s,addr=%x.%x", name, slot, function)
}
