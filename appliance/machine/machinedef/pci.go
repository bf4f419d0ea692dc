package machinedef

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Linux names a network interface after its PCI position, such as ens18 or enp6s0, and the guest's
// network settings use that name. Windows recognizes a disk by its position, and Windows Server
// keeps a data disk offline if it takes it for a new one.

const (
	pciBusMax    = 64
	pciSlotMax   = 31
	pciFunctions = 8
	acpiIndexMax = 1<<14 - 1 // QEMU's limit

	rootSlots  = 30 // the slots of bus 0 that either chipset leaves free
	spareSlots = 2  // for the display, and for a bridge to the devices without a position
)

// DMIBridge is the kind of bridge that connects conventional PCI bridges to the chipset q35. No
// device is attached to it.
const DMIBridge api.PCIBridge = "dmi-to-pci-bridge"

// Bridge is a device that provides a PCI bus, with its own position.
type Bridge struct {
	Kind                api.PCIBridge
	Bus, Slot, Function int
}

// Bridges returns the bridges that provide the buses 1, 2 and so on, up to the highest one that a
// device of the valid definition d uses. The firmware numbers buses depth first, in the order of
// the bridges' positions. The bridges take the lowest free positions, so that those which a
// hypervisor adds do not change the numbers.
func Bridges(d Definition) []Bridge {
	kinds, _ := busKinds(d)
	// libvirt would put a missing conventional bus behind the first free root port, which would
	// renumber the later buses.
	if len(kinds) > 0 && !slices.Contains(kinds, api.BridgePCI) && !slices.Contains(kinds, api.BridgePCIeToPCI) {
		kinds = append(kinds, api.BridgeRootPort, api.BridgePCIeToPCI)
	}

	next := (firstSlot(d) + 1) * pciFunctions // slot and function on bus 0; the first slot is for the display
	dmiBus := 0
	devices := placedDevices(d)
	var bridges []Bridge
	for i, kind := range kinds {
		b := Bridge{Kind: kind}
		switch {
		case kind == api.BridgePCIeToPCI:
			b.Bus = i
		case kind == api.BridgePCI && dmiBus > 0:
			b.Bus, b.Slot = dmiBus, i+1-dmiBus
		default:
			for slices.ContainsFunc(devices, func(x placedDevice) bool { return x.position == api.PCIPosition{Slot: next / pciFunctions} }) {
				next += pciFunctions
			}
			b.Slot, b.Function = next/pciFunctions, next%pciFunctions
			next++
		}

		if kind == DMIBridge {
			dmiBus = i + 1
		}

		bridges = append(bridges, b)
	}

	return bridges
}

// firstSlot returns the first slot of bus 0 that the chipset leaves free.
func firstSlot(d Definition) int {
	if Chipset(d) == api.ChipsetQ35 {
		return 1
	}
	return 2
}

// placedDevice is an interface, a virtio disk or a disk controller that has a position.
type placedDevice struct {
	field    string // such as nics[0].pci
	position api.PCIPosition
}

func placedDevices(d Definition) (devices []placedDevice) {
	for i, nic := range d.NICs {
		if nic.PCI != (api.PCIPosition{}) {
			devices = append(devices, placedDevice{fmt.Sprintf("nics[%d].pci", i), nic.PCI})
		}
	}

	for i, disk := range d.Disks {
		builtIn := disk.Bus == api.BusSATA && disk.PCI == BuiltInSATA && Chipset(d) == api.ChipsetQ35
		listed := slices.ContainsFunc(d.Disks[:i], func(x Disk) bool { return shareController(x, disk) })
		if IsPlaced(disk) && !builtIn && !listed {
			devices = append(devices, placedDevice{fmt.Sprintf("disks[%d].pci", i), disk.PCI})
		}
	}

	return devices
}

// busKinds returns the kinds of the bridges of the buses 1, 2 and so on, or an error if no machine
// has the positions of d.
func busKinds(d Definition) ([]api.PCIBridge, *fieldError) {
	var c checker
	q35, last := Chipset(d) == api.ChipsetQ35, 0
	used := map[int]api.PCIBridge{}
	fields := map[int]string{} // of a device on each bus
	devices := placedDevices(d)
	freeSlots := rootSlots - spareSlots
	for i, device := range devices {
		field, p := device.field, device.position
		c.position(field, p, d)
		taken := slices.ContainsFunc(devices[:i], func(x placedDevice) bool { return x.position == p })
		c.require(!taken, field, "slot %d of bus %d is used twice", p.Slot, p.Bus)
		c.require(cmp.Or(used[p.Bus], p.Bridge) == p.Bridge, field, "bus %d has two kinds of bridge", p.Bus)
		used[p.Bus], last = p.Bridge, max(last, p.Bus)
		fields[p.Bus] = field
		if p.Bus == 0 {
			freeSlots--
		}
		c.require(last < freeSlots*pciFunctions, field, "bus 0 has too few free slots for the display and the bridges")
	}

	var kinds []api.PCIBridge
	for bus := 1; bus <= last && c.err == nil; bus++ {
		kind := used[bus]
		switch {
		case !q35:
			kind = api.BridgePCI
		case kind == "" && used[bus+1] == api.BridgePCI:
			kind = DMIBridge
		case kind == "" || kind == api.BridgeRootPort:
			kind = api.BridgeRootPort
		case kind != api.BridgePCI || used[bus-1] != kind: // neighbouring PCI bridges share their parent
			c.require(bus > 1 && used[bus-1] == "", fields[bus], "the %s of bus %d needs an unused bus before it", kind, bus)
		}

		kinds = append(kinds, kind)
	}

	return kinds, c.err
}

func (c *checker) position(field string, p api.PCIPosition, d Definition) {
	q35, first, last := Chipset(d) == api.ChipsetQ35, 1, pciSlotMax
	c.require(p.Bus >= 0 && p.Bus <= pciBusMax, field+".bus", "%d is not between 0 and %d", p.Bus, pciBusMax)

	switch {
	case p.Bus == 0:
		c.require(p.Bridge == "", field+".bridge", "bus 0 has no bridge")
		first = firstSlot(d)
		if q35 {
			last-- // the chipset has the last slot too
		}
	case !q35:
		oneOf(c, field+".bridge", p.Bridge, []api.PCIBridge{api.BridgePCI})
	case p.Bridge == api.BridgeRootPort:
		first, last = 0, 0
	default:
		oneOf(c, field+".bridge", p.Bridge, []api.PCIBridge{api.BridgeRootPort, api.BridgePCI, api.BridgePCIeToPCI})
	}

	c.require(p.Slot >= first && p.Slot <= last, field+".slot", "%d is not between %d and %d", p.Slot, first, last)
}

// placeNIC gives the interface that was added last a position, if Weir can build a machine with it.
// The chipset must be set.
func (b *builder) placeNIC(line int, p api.PCIPosition) {
	nics := b.Definition.NICs
	if len(nics) > NICsMax {
		return // the definition is refused
	}
	nic := &nics[len(nics)-1]
	nic.PCI = p
	if _, err := busKinds(b.Definition); err != nil || p == (api.PCIPosition{}) {
		nic.PCI = api.PCIPosition{}
		b.drop(line, "the PCI position of interface %d; Linux may give the interface another name", len(nics))
	}
}
