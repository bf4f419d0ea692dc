package hostconfig

import (
	"slices"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// controllerBuses lists the buses whose controllers a machine declares.
var controllerBuses = []api.DiskBus{api.BusSCSI, api.BusSATA}

// unitsPerController is the number of target names that libvirt puts on one controller by default.
var unitsPerController = map[api.DiskBus]int{api.BusSCSI: 7, api.BusSATA: machinedef.SATAPorts}

// driveAddress is the place of a SCSI or SATA disk.
type driveAddress struct{ controller, target, unit int }

func (a driveAddress) xml() *libvirtxml.DomainAddress {
	drive := libvirtxml.DomainAddressDrive{
		Controller: new(uint(a.controller)),
		Target:     new(uint(a.target)),
		Unit:       new(uint(a.unit)),
	}
	return &libvirtxml.DomainAddress{Drive: &drive}
}

// placedControllers returns the positions that the disks state for the controllers of a bus, in the
// order of their indexes.
func (m *Machine) placedControllers(bus api.DiskBus) (positions []api.PCIPosition) {
	for _, d := range m.Definition.Disks {
		if d.Bus != bus || !machinedef.IsPlaced(d) {
			continue
		}
		if positions == nil && m.isBuiltIn(bus, machinedef.BuiltInSATA) {
			positions = append(positions, machinedef.BuiltInSATA) // it always has the index 0
		}
		if !slices.Contains(positions, d.PCI) {
			positions = append(positions, d.PCI)
		}
	}

	return positions
}

// isBuiltIn reports whether the controller at a position is a part of the chipset.
func (m *Machine) isBuiltIn(bus api.DiskBus, position api.PCIPosition) bool {
	return bus == api.BusSATA && position == machinedef.BuiltInSATA && machinedef.Chipset(m.Definition) == api.ChipsetQ35
}

// addressOf returns the address of a SCSI or SATA disk whose target name has the given index. Disks
// without a position get further controllers, on which they are arranged as libvirt does by
// default.
func (m *Machine) addressOf(d machinedef.Disk, index int) driveAddress {
	placed := m.placedControllers(d.Bus)
	if machinedef.IsPlaced(d) {
		return driveAddress{slices.Index(placed, d.PCI), d.Target, d.Unit}
	}
	units := unitsPerController[d.Bus]
	return driveAddress{controller: len(placed) + index/units, unit: index % units}
}
