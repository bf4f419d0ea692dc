package machinedef

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// libvirtNIC reads an <interface>. buses is the result of libvirtBuses.
func (b *builder) libvirtNIC(e *element, buses map[int]api.PCIPosition) {
	source := e.find("source")
	if e.attr("type").text == "hostdev" {
		b.drop(e.line, "a network adapter of the hypervisor; the machine gets an emulated one")
	}
	model := cmp.Or(e.find("model").attr("type").text, string(api.NICRTL8139)) // libvirt's default
	if strings.HasPrefix(model, "virtio") {
		model = string(api.NICVirtio)
	}
	network := cmp.Or(source.attr("network").text, source.attr("bridge").text, source.attr("dev").text)
	if tag := e.find("vlan", "tag").attr("id").text; tag != "" {
		network += "." + tag
	}
	nic := b.addNIC(e.line, e.find("mac").attr("address"), model, network)
	nic.PortGroup = source.attr("portgroup").text
	nic.LinkDown = e.find("link").attr("state").text == "down"
	nic.ACPIIndex = b.number("ACPI index", e.find("acpi").attr("index"), 0)
	if address := e.find("address"); address.attr("slot").line != 0 {
		p, known := buses[addressPart(address, "bus")]
		p.Slot = addressPart(address, "slot")
		if !known || addressPart(address, "function") != 0 {
			p = api.PCIPosition{}
		}
		b.placeNIC(address.line, p)
	}
	name := fmt.Sprint("interface ", len(b.Definition.NICs))
	if vlan := e.find("vlan"); vlan.attr("trunk").text == "yes" || len(vlan.all("tag")) > 1 {
		b.dropFrom(vlan, name)
	}
	b.dropOthers(e, name, "mac source model vlan link acpi address alias target driver backend rom")
}

// addressPart returns a number of a PCI <address>: 0 if it is absent, and -1 if it is malformed.
func addressPart(address *element, name string) int {
	n, err := strconv.ParseUint(cmp.Or(address.attr(name).text, "0"), 0, 8)
	if err != nil {
		return -1
	}
	return int(n)
}

// libvirtBuses returns the guest's number and the bridge of each PCI bus, by the index of its controller. An <address> names a bus by
// that index, but the firmware numbers the buses depth first.
func libvirtBuses(devices *element) map[int]api.PCIPosition {
	below := map[int][]*element{}
	for _, e := range devices.all("controller") {
		if e.attr("type").text == "pci" && !strings.Contains(e.attr("model").text, "expander") { // an expander has its own range of numbers
			parent := addressPart(e.find("address"), "bus")
			below[parent] = append(below[parent], e)
		}
	}
	order := map[*element]int{}
	buses := map[int]api.PCIPosition{0: {}}
	var visit func(parent int)
	visit = func(parent int) {
		for _, e := range below[parent] {
			order[e] = addressPart(e.find("address"), "slot")*pciFunctions + addressPart(e.find("address"), "function")
		}
		slices.SortStableFunc(below[parent], func(a, b *element) int { return order[a] - order[b] })
		for _, e := range below[parent] {
			index := addressPart(e, "index")
			if _, seen := buses[index]; !seen && index > 0 {
				number := len(buses)
				buses[index] = api.PCIPosition{Bus: number, Bridge: api.PCIBridge(e.attr("model").text)}
				visit(index)
			}
		}
	}
	visit(0)
	return buses
}
