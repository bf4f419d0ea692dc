package machinedef

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// ParseLibvirt reads the XML of a libvirt domain (libvirt.org/formatdomain.html). The Device of
// each DiskSource is the disk's target, such as vda. Errors wrap api.ErrInvalid and name the line.
func ParseLibvirt(text []byte) (Imported, error) {
	root, err := parseXML(text)
	if err != nil {
		return Imported{}, err
	}
	return readLibvirt(root)
}

func readLibvirt(domain *element) (Imported, error) {
	if domain.name != "domain" {
		return Imported{}, lineError(domain.line, "the root element is <%.40s>, and not libvirt's <domain> or OVF's <Envelope>", domain.name)
	}

	b := newBuilder()
	cpus := domain.find("vcpu")
	b.setCPUs(cmp.Or(cpus.attr("current"), cpus.text()))
	b.libvirtMemory(domain)
	b.setUUID(domain.find("uuid").text())
	b.libvirtBoot(domain.find("os"))
	b.libvirtSystem(domain)
	b.libvirtProcessor(domain.find("cpu"))

	buses := libvirtBuses(domain.find("devices"))
	for _, e := range domain.children {
		switch e.name {
		case "uuid", "memory", "vcpu", "os", "clock", "cpu", "metadata":
			// They were read above.
		case "name", "title", "description", "currentMemory", "genid", "iothreads", "on_poweroff", "on_reboot", "on_crash", "pm", "resource", "seclabel":
			// The machine gets its own, or does not need them.
		case "features":
			kept := "acpi apic pae smm vmport"
			if b.Definition.OS == api.GuestWindows {
				kept += " hyperv"
			}
			b.dropOthers(e, "<features>", kept)
		case "devices":
			for _, device := range e.children {
				b.libvirtDevice(device, buses)
			}
		default:
			b.drop(e.line, "the settings in <%.40s>", e.name)
		}
	}

	renumberBoot(b.Definition.Disks)
	b.placeLibvirtDisks(domain.find("devices"), buses)
	return b.finish()
}

// dropOthers reports the children of e that are not among the known names, which are separated by
// spaces.
func (b *builder) dropOthers(e *element, owner, known string) {
	if e == nil {
		return
	}
	names := strings.Fields(known)
	for _, child := range e.children {
		if !slices.Contains(names, child.name) {
			b.dropFrom(child, owner)
		}
	}
}

func (b *builder) dropFrom(e *element, owner string) {
	b.drop(e.line, "the setting <%.40s> of %s", e.name, owner)
}

// libvirtSystem reads the operating system and the clock. A clock in local time suggests Windows
// unless Linux is stated.
func (b *builder) libvirtSystem(domain *element) {
	system, clock := domain.find("metadata", "libosinfo", "os").attr("id").text, domain.find("clock")
	offset := cmp.Or(clock.attr("offset").text, "utc")
	local := offset == "localtime" || offset == "timezone" || clock.attr("basis").text == "localtime"
	if strings.Contains(system, "microsoft.com/win") || guestOS(system) != api.GuestLinux && (domain.find("features", "hyperv") != nil || local) {
		b.Definition.OS = api.GuestWindows
	}
	b.setClock(local)
	if offset != "utc" && offset != "localtime" {
		b.drop(clock.line, "the clock offset %.40q; the machine gets %s", offset, Clock(b.Definition))
	}
}

func (b *builder) libvirtProcessor(cpu *element) {
	if topology := cpu.find("topology"); topology != nil {
		b.setTopology(topology.line, b.number("sockets", topology.attr("sockets"), 1), b.number("threads", topology.attr("threads"), 1))
	} else {
		b.setTopology(0, b.Definition.CPUs, 1) // libvirt's default
	}
	if numa := cpu.find("numa"); numa != nil {
		b.dropFrom(numa, "the processors")
	}
}

// libvirtMemory adds up the NUMA cells of a domain that states its memory only in them.
func (b *builder) libvirtMemory(domain *element) {
	memory, cells := domain.find("memory"), domain.find("cpu", "numa").all("cell")
	if memory != nil || len(cells) == 0 {
		b.setMemory(memory.text(), b.libvirtUnit(memory.attr("unit")))
		return
	}
	var total int64
	for _, cell := range cells {
		b.setMemory(cell.attr("memory"), b.libvirtUnit(cell.attr("unit")))
		total += min(b.Definition.MemoryBytes, MemoryBytesMax+1) // so that the sum cannot overflow
	}
	b.Definition.MemoryBytes = total
}

// libvirtUnit returns the bytes in a unit of memory.
func (b *builder) libvirtUnit(v value) int64 {
	unit := strings.ToLower(cmp.Or(v.text, "KiB"))
	if unit == "b" || unit == "byte" || unit == "bytes" {
		return 1
	}

	power := strings.IndexByte("kmgt", unit[0])
	base := map[string]int64{"": 1024, "ib": 1024, "b": 1000}[unit[1:]]
	if power < 0 || base == 0 {
		b.fail(v.line, "memory: %.40q is not a unit such as KiB, MiB or GiB", v.text)
		return 1
	}

	bytes := base
	for range power {
		bytes *= base
	}

	return bytes
}

// libvirtBoot reads the chipset and the firmware from the element <os>.
func (b *builder) libvirtBoot(os *element) {
	d, loader := &b.Definition, os.find("loader")
	if arch := os.find("type").attr("arch"); arch.line != 0 && arch.text != "x86_64" && arch.text != "i686" {
		b.fail(arch.line, "the architecture is %.40q, and Weir describes only x86 machines", arch.text)
	}
	if kernel := os.find("kernel"); kernel != nil {
		b.drop(kernel.line, "the kernel that the hypervisor loads; the machine needs a boot loader on its disk")
	}
	if store := os.find("varstore"); store != nil {
		b.drop(store.line, `the UEFI variables in <varstore>; the firmware will start \EFI\BOOT\BOOTX64.EFI`)
	}

	b.dropOthers(os, "<os>", "type firmware loader nvram varstore boot bootmenu bios kernel initrd cmdline")
	board := os.find("type").attr("machine")
	d.Chipset, b.lines["chipset"] = api.ChipsetI440FX, board.line

	if strings.Contains(board.text, "q35") {
		d.Chipset = api.ChipsetQ35
	}
	if os.attr("firmware").text != "efi" && loader.attr("type").text != "pflash" && !strings.Contains(strings.ToLower(loader.text().text), "ovmf") {
		return
	}

	secure := loader.attr("secure").text == "yes"

	// Firmware without keys is capable of Secure Boot, but does not enforce it.
	withoutKeys := slices.Contains([]string{"OVMF_VARS.fd", "OVMF_VARS_4M.fd"}, path.Base(os.find("nvram").attr("template").text))
	for _, feature := range os.find("firmware").all("feature") {
		switch enabled := feature.attr("enabled").text == "yes"; feature.attr("name").text {
		case "secure-boot":
			secure = secure || enabled
		case "enrolled-keys":
			secure, withoutKeys = secure || enabled && d.Chipset == api.ChipsetQ35, !enabled
		}
	}

	d.Firmware = api.FirmwareUEFI
	if secure && !withoutKeys {
		d.Firmware = api.FirmwareUEFISecure
	}

	b.VariablesFile = cmp.Or(os.find("nvram").text().text, os.find("nvram", "source").attr("file").text)
}

func (b *builder) libvirtDevice(e *element, buses pciBuses) {
	switch e.name {
	case "disk":
		b.libvirtDisk(e)
	case "interface":
		b.libvirtNIC(e, buses)
	case "tpm":
		b.dropTPM(e.line)
	case "hostdev":
		b.drop(e.line, "a device of the hypervisor that is passed through")
	case "controller":
		if model := e.attr("model").text; e.attr("type").text == "scsi" && model != "" && !strings.HasPrefix(model, "virtio") {
			b.drop(e.line, "the SCSI controller %.40q; the machine gets virtio-scsi", model)
		}
	case "redirdev":
		if e.attr("type").text != "spicevmc" { // that type is a part of the display
			b.drop(e.line, "a redirected USB device")
		}
	case "watchdog":
		if e.attr("model").text != "itco" { // that model is a part of the chipset q35
			b.drop(e.line, "the device <watchdog>")
		}
	case "emulator", "serial", "console", "channel", "input", "graphics", "video", "audio", "sound", "memballoon", "rng":
		// The machine gets its own, or does not need them.
	default:
		b.drop(e.line, "the device <%.40s>", e.name)
	}
}

func isRemovable(disk *element) bool {
	kind := disk.attr("device").text
	return kind == "cdrom" || kind == "floppy"
}

func (b *builder) libvirtDisk(e *element) {
	target, source := e.find("target"), e.find("source")
	device := target.attr("dev").text
	file := cmp.Or(source.attr("file").text, source.attr("dev").text, source.attr("name").text, source.attr("volume").text)
	if isRemovable(e) {
		if file != "" { // an installation leaves an empty drive behind
			b.drop(e.line, "the %s drive %.40q", e.attr("device").text, device)
		}
		return
	}

	if e.attr("device").text == "lun" {
		b.drop(e.line, "the SCSI passthrough of disk %.40q, and with it the disk's own serial number and WWN", device)
	}
	if device == "" {
		b.fail(e.line, "the disk has no <target dev=…>")
	}

	byPrefix := map[string]string{"vd": "virtio", "sd": "scsi", "hd": "ide"}
	bus := api.DiskBus(cmp.Or(target.attr("bus").text, byPrefix[device[:min(len(device), 2)]]))
	if !slices.Contains(buses, bus) {
		b.drop(e.line, "the bus %.40q of disk %.40q; the disk is attached as %s", string(bus), device, api.BusSATA)
		bus = api.BusSATA
	}

	b.dropOthers(e, fmt.Sprintf("disk %.40q", device), "driver source backingStore mirror auth target alias address boot serial wwn blockio")

	sizes := e.find("blockio")
	b.addDisk(e.line, Disk{
		Bus:               bus,
		Serial:            e.find("serial").text().text,
		WWN:               e.find("wwn").text().text,
		Boot:              b.number("boot order", e.find("boot").attr("order"), 0),
		BlockSize:         b.number("logical block size", sizes.attr("logical_block_size"), 512),
		PhysicalBlockSize: b.number("physical block size", sizes.attr("physical_block_size"), 0),
		Discard:           e.find("driver").attr("discard").text == "unmap",
	}, DiskSource{device, file})
}

// renumberBoot closes the gaps that other boot devices have left in the boot order of the disks.
func renumberBoot(disks []Disk) {
	var positions []int
	for _, d := range disks {
		if d.Boot > 0 {
			positions = append(positions, d.Boot)
		}
	}

	slices.Sort(positions)
	for i, d := range disks {
		if at, found := slices.BinarySearch(positions, d.Boot); found {
			disks[i].Boot = at + 1
		}
	}
}
