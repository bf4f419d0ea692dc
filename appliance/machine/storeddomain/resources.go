package storeddomain

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/appliance/machine/virt"
)

// harmless lists the elements that only describe emulated hardware, each with the names of the
// elements that it may contain.
var harmless = map[string]string{
	"name": "", "uuid": "", "genid": "", "memory": "", "currentMemory": "", "maxMemory": "", "vcpu": "", "vcpus": "vcpu", "iothreads": "",
	"on_poweroff": "", "on_reboot": "", "on_crash": "", "pm": "suspend-to-mem suspend-to-disk", "clock": "timer catchup",
	"cpu": "model vendor topology feature cache maxphysaddr numa cell",
	"features": "acpi apic pae hap vmport smm tseg pmu ioapic vmcoreinfo kvm hidden hyperv relaxed vapic spinlocks vpindex runtime synic stimer direct " +
		"reset vendor_id frequencies reenlightenment tlbflush ipi evmcs avic",
	"os/type": "", "os/boot": "", "os/bootmenu": "", "os/bios": "", "os/firmware": "feature",
	"devices/controller": "model target master driver", "devices/input": "", "devices/hub": "", "devices/video": "model resolution",
	"devices/sound": "codec", "devices/memballoon": "stats", "devices/watchdog": "", "devices/panic": "",
	"devices/serial": "target model", "devices/console": "target", "devices/channel": "target", "devices/redirdev": "",
	"devices/tpm": "backend active_pcr_banks sha1 sha256 sha384 sha512", "devices/audio": "",
}

// backends lists the harmless types of the elements that would use a default resource of the host
// with another type.
var backends = map[string]string{
	"serial":   "pty",
	"console":  "pty",
	"channel":  "unix spicevmc",
	"redirdev": "spicevmc",
	"audio":    "none spice",
	"backend":  "emulator",
}

// plainValue matches a number or a keyword. It cannot be an absolute path, or add an option to
// QEMU's command line.
var plainValue = regexp.MustCompile(`^[\w.+-]*$`)

// Resources returns each part of a domain that may name a file, a device, a network or a program of
// the host, as one printable line.
func Resources(domain *virt.Node) (lines []string) {
	if domain == nil {
		return nil
	}

	for _, a := range domain.Attrs {
		if a.Name != "type" { // a namespace gives other elements their meaning
			lines = append(lines, printable(a.Name+`="`+a.Value+`"`))
		}
	}

	visit := func(path string, x *virt.Node) {
		if inside, known := harmless[path]; known && isHarmless(x, inside) {
			return
		}
		if line := printable(x.String()); !defaultPart.MatchString(line) {
			lines = append(lines, line)
		}
	}

	for _, x := range domain.Elements() {
		switch x.Name {
		case "title", "description":
		case "os", "devices":
			for _, part := range x.Elements() {
				visit(x.Name+"/"+part.Name, withoutPosition(part))
			}
		default:
			visit(x.Name, x)
		}
	}

	return lines
}

// withoutPosition returns a device without its place in the guest.
func withoutPosition(device *virt.Node) *virt.Node {
	x := *device
	x.Children = slices.DeleteFunc(slices.Clone(x.Children), func(c *virt.Node) bool { return (c.Name == "address" || c.Name == "alias") && isHarmless(c, "") })
	return &x
}

func isHarmless(x *virt.Node, inside string) bool {
	has := func(list, word string) bool { return slices.Contains(strings.Fields(list), word) }
	if types, limited := backends[x.Name]; limited && !has(types, x.Attr("type")) {
		return false
	}
	return plainValue.MatchString(x.Content()) &&
		!slices.ContainsFunc(x.Attrs, func(a virt.Attribute) bool { return a.Name == "tty" || !plainValue.MatchString(a.Value) }) &&
		!slices.ContainsFunc(x.Elements(), func(c *virt.Node) bool { return !has(inside, c.Name) || !isHarmless(c, inside) })
}

// printable escapes every character that could hide a part of the text on a terminal.
func printable(text string) string {
	quoted := strconv.QuoteToASCII(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
