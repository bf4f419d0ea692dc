package machinedef

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// pciBuses has the buses of a domain by the indexes of their controllers.
type pciBuses map[int]pciBus

type pciBus struct {
	number int // as the guest sees it
	bridge Bridge
}

// position returns what the guest sees of a PCI <address>. It is zero if a definition cannot
// express that.
func (buses pciBuses) position(address *element) api.PCIPosition {
	bus, known := buses[addressPart(address, "bus")]
	if !known || addressPart(address, "function") != 0 {
		return api.PCIPosition{}
	}
	return api.PCIPosition{Bus: bus.number, Slot: addressPart(address, "slot"), Bridge: bus.bridge.Kind}
}

// keptBy reports whether the given bridges lead to the bus with a number in the same way as those
// of the domain.
func (buses pciBuses) keptBy(bridges []Bridge, number int) bool {
	if number == 0 {
		return true
	}
	for _, bus := range buses {
		if bus == (pciBus{number, bridges[number-1]}) {
			return buses.keptBy(bridges, bus.bridge.Bus)
		}
	}
	return false
}

// addressPart returns a number of an <address>: 0 if it is absent, and -1 if it is malformed.
func addressPart(address *element, name string) int {
	n, err := strconv.ParseUint(cmp.Or(address.attr(name).text, "0"), 0, 16)
	if err != nil {
		return -1
	}
	return int(n)
}

// libvirtBuses returns the guest's number and the bridge of each PCI bus, by the index of its
// controller. An <address> names a bus by that index, but the firmware numbers the buses depth
// first.
func libvirtBuses(devices *element) pciBuses {
	below := map[int][]*element{}
	for _, e := range devices.all("controller") {
		if e.attr("type").text == "pci" && !strings.Contains(e.attr("model").text, "expander") { // an expander has its own range of numbers
			parent := addressPart(e.find("address"), "bus")
			below[parent] = append(below[parent], e)
		}
	}

	order := map[*element]int{}
	buses := pciBuses{0: {}}
	var visit func(parent int)
	visit = func(parent int) {
		for _, e := range below[parent] {
			order[e] = addressPart(e.find("address"), "slot")*pciFunctions + addressPart(e.find("address"), "function")
		}

		slices.SortStableFunc(below[parent], func(a, b *element) int { return order[a] - order[b] })

		for _, e := range below[parent] {
			index := addressPart(e, "index")
			if _, seen := buses[index]; !seen && index > 0 {
				bridge := Bridge{Kind: api.PCIBridge(e.attr("model").text), Bus: buses[parent].number}
				bridge.Slot, bridge.Function = order[e]/pciFunctions, order[e]%pciFunctions
				number := len(buses)
				buses[index] = pciBus{number, bridge}
				visit(index)
			}
		}
	}

	visit(0)
	return buses
}

// placeLibvirtDisks gives the disks their positions. It runs after the interfaces have been placed,
// because a machine that has lost its network is harder to repair.
func (b *builder) placeLibvirtDisks(devices *element, buses pciBuses) {
	d := &b.Definition
	disks := slices.DeleteFunc(devices.all("disk"), isRemovable)
	if len(disks) != len(d.Disks) || check(*d, false) != nil {
		return
	}

	const lost = "the position of disk %.40q; Windows may keep the disk offline, and Linux may give it another name"
	for i, e := range disks {
		disk, address := &d.Disks[i], e.find("address")
		if address == nil || disk.Bus == api.BusIDE {
			continue
		}

		if disk.Bus == api.BusVirtio {
			disk.PCI = buses.position(address)
		} else if address.attr("type").text == "drive" {
			disk.PCI = b.controllerPosition(devices, buses, disk.Bus, addressPart(address, "controller"))
			disk.Target, disk.Unit = addressPart(address, "target"), addressPart(address, "unit")
		}

		dropImpossiblePosition(d, i)
		if !IsPlaced(*disk) {
			b.drop(address.line, lost, b.Sources[i].Device)
		}
	}

	if d.OS != api.GuestWindows {
		return
	}

	bridges := Bridges(*d) // unlike Linux, Windows identifies a device by the bridges above it, and not by the number of its bus
	for i, disk := range d.Disks {
		if !buses.keptBy(bridges, disk.PCI.Bus) {
			b.drop(disks[i].line, "the position of the PCI bridge of disk %.40q; Windows may keep the disk offline", b.Sources[i].Device)
		}
	}
}

func (b *builder) controllerPosition(devices *element, buses pciBuses, bus api.DiskBus, index int) api.PCIPosition {
	if bus == api.BusSATA && index == 0 && b.Definition.Chipset == api.ChipsetQ35 {
		return BuiltInSATA
	}
	for _, e := range devices.all("controller") {
		if e.attr("type").text == string(bus) && addressPart(e, "index") == index {
			return buses.position(e.find("address"))
		}
	}
	return api.PCIPosition{}
}
