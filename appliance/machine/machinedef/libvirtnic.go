package machinedef

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// libvirtNIC reads an <interface>.
func (b *builder) libvirtNIC(e *element, buses pciBuses) {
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
		b.placeNIC(address.line, buses.position(address))
	}

	name := fmt.Sprint("interface ", len(b.Definition.NICs))
	if vlan := e.find("vlan"); vlan.attr("trunk").text == "yes" || len(vlan.all("tag")) > 1 {
		b.dropFrom(vlan, name)
	}

	b.dropOthers(e, name, "mac source model vlan link acpi address alias target driver backend rom")
}
