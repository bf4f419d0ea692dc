package site

import (
	"cmp"
	"fmt"
	"slices"

	"libvirt.org/go/libvirtxml"
)

// changes are the operations that work at either site.
var changes = append([]operation{
	{"exclude disk", (*vm).excludeDisk},
	{"change firmware", (*vm).changeFirmware},
	{"edit variables", (*vm).editVariables},
	{"shut off", (*vm).stop},
	{"restart", func(v *vm) { v.stop(); v.start() }},
	{"kill QEMU", (*vm).killQEMU},
}, diskChanges...)

// diskChanges need no gateway while the VM is off.
var diskChanges = []operation{
	{"add disk", (*vm).addDisk},
	{"remove disk", func(v *vm) { v.unplug(v.dataDisks(1)[0]) }},
	{"replace disk", func(v *vm) { v.plugNew(v.dataDisks(1)[0]) }},
	{"rename disk", func(v *vm) { v.renameDisks(map[string]string{v.dataDisks(1)[0]: v.freeName()}) }},
	{"exchange disks", func(v *vm) { d := v.dataDisks(2); v.renameDisks(map[string]string{d[0]: d[1], d[1]: d[0]}) }},
	{"grow disk", func(v *vm) { v.grow(v.oneOf(system.name, v.dataDisks(1)[0])) }},
}

// change applies a random one of the operations, unless the VM is a template.
func (v *vm) change(from []operation) {
	if from = selected(from); len(from) > 0 && !v.template {
		v.run(pick(v.site, from))
	}
}

// dataNames are few, so that the two sites often give a name to different disks.
var dataNames = []string{"vdb", "vdc", data.name, uncopied.name, excluded.name}

func busOf(name string) string { return map[byte]string{'v': "virtio", 's': "scsi"}[name[0]] }

func (v *vm) freeName() string {
	free := slices.DeleteFunc(slices.Clone(dataNames), func(name string) bool { return v.byName(name) != nil || slices.Contains(v.exclusions(), name) })
	for letter := 'd'; len(free) == 0; letter++ {
		if name := "vd" + string(letter); v.byName(name) == nil {
			return name
		}
	}
	return v.oneOf(free...)
}

// dataDisks returns the names of at least n protected data disks in random order. It adds disks if
// necessary.
func (v *vm) dataDisks(n int) (names []string) {
	for _, i := range v.rand.Perm(len(v.disks)) {
		if d := v.disks[i]; i > 0 && !d.unprotected && d.name != variables {
			names = append(names, d.name)
		}
	}
	if len(names) < n {
		v.addDisk()
		return v.dataDisks(n)
	}
	return names
}

func (v *vm) addDisk() { v.plugNew(v.freeName()) }

func (v *vm) plugNew(name string) {
	content, format := v.dataCells(), v.oneOf("raw", "qcow2")
	d := disk{name: name, bus: busOf(name), serial: v.oneOf("", fmt.Sprint("serial", v.number()))}
	if v.oneIn(4) && !v.away() {
		v.plug(v.onDevice(d, content), content)
	} else {
		v.plug(d.inFile(format, v.image(format, content)), content)
	}
}

// plug attaches a disk, which replaces the disk of that name.
func (v *vm) plug(d newDisk, content cells) {
	v.unplug(d.name)
	defer v.suspendGuest()()

	v.addController(d.bus)
	v.virsh("attach-device", v.file("xml", []byte(d.xml())), "--persistent")
	d.id = v.number()
	v.disks = append(v.disks, d.disk)
	v.log("attached", d.name, d.image, d.serial)

	if d.unprotected {
		v.spare[d.image] = spareImage{d.disk, content}
	} else {
		v.guest.record(v.now().with(d.name, content))
	}
}

// addController gives a copy at the standby site the SCSI controller that it has only if it came
// with such a disk.
func (v *vm) addController(bus string) {
	if bus == "scsi" && !slices.ContainsFunc(v.definition(v.host).Devices.Controllers, func(c libvirtxml.DomainController) bool { return c.Type == bus }) {
		v.virsh("attach-device", v.file("xml", []byte(scsiController)), "--persistent")
	}
}

func (v *vm) unplug(name string) {
	if v.byName(name) == nil {
		return
	}

	d := *v.byName(name)
	if d.bus != "scsi" && d.bus != "usb" { // other buses need the guest's help
		v.stop()
	}
	defer v.suspendGuest()()

	v.virsh("detach-disk", name, "--persistent")
	v.setAside(d)
	if v.disks = slices.DeleteFunc(v.disks, func(d disk) bool { return d.name == name }); d.excluded {
		v.protect()
	}
}

// setAside records that a disk is not protected from now on.
func (v *vm) setAside(d disk) {
	if !d.unprotected {
		v.spare[d.image] = spareImage{d, v.now()[d.name]}
		v.guest.record(v.now().with(d.name, nil))
	}
}

// simplify leaves the VM with only its system disk and a BIOS, which libvirt can snapshot and
// migrate.
func (v *vm) simplify() {
	if v.firmware != 0 {
		v.setFirmware(0)
	}
	for len(v.disks) > 1 {
		v.unplug(v.disks[1].name)
	}
}

// editDefinition is like virsh edit for a VM that is off.
func (v *vm) editDefinition(edit func(*libvirtxml.Domain)) {
	v.stop()
	d := v.definition(v.host)
	edit(d)
	v.host.Define(v.t, v.marshal(d))
}

// renameDisks gives disks other names in one step.
func (v *vm) renameDisks(names map[string]string) {
	v.log("rename", fmt.Sprint(names))
	v.stop()
	for _, name := range names {
		v.addController(busOf(name))
	}

	v.editDefinition(func(domain *libvirtxml.Domain) {
		for i := range domain.Devices.Disks {
			if x := &domain.Devices.Disks[i]; names[x.Target.Dev] != "" {
				name := names[x.Target.Dev]
				x.Target, x.Address = &libvirtxml.DomainDiskTarget{Dev: name, Bus: busOf(name)}, nil
			}
		}
	})

	content := state{}
	for name, cells := range v.now() {
		content[cmp.Or(names[name], name)] = cells
	}

	for i, d := range v.disks {
		if name := names[d.name]; name != "" {
			v.disks[i].name, v.disks[i].bus = name, busOf(name)
		}
	}

	v.guest.record(content)
}

func (v *vm) grow(name string) {
	d := v.byName(name)
	if d.fixed || d.opaque {
		return
	}
	defer v.suspendGuest()()

	content := slices.Concat(v.now()[name], make(cells, 2))
	if size := fmt.Sprint(len(content)*cellBytes, "B"); v.running {
		v.resizeRunning(name, size)
	} else {
		v.log("qemu-img resize", name, size)
		v.tool("qemu-img", "resize", "-f", d.format, d.image, size)
	}

	v.guest.record(v.now().with(name, content))
}

// exclusions returns the arguments of --exclude at the VM's present site.
func (v *vm) exclusions() (names []string) {
	if !v.away() {
		names = append(names, excluded.name)
	}
	for _, d := range v.disks {
		if d.excluded {
			names = append(names, d.name)
		}
	}
	return names
}

// excludeDisk excludes a disk that was protected, and removes the previous such disk.
func (v *vm) excludeDisk() {
	if d := v.disk(func(d disk) bool { return d.excluded }); d != nil {
		v.unplug(d.name)
	}
	name := v.dataDisks(1)[0]
	defer v.suspendGuest()()
	d := v.byName(name)
	v.setAside(*d)
	d.unprotected, d.excluded = true, true
	v.protect()
}

// firmwareCode returns a firmware that halts the processor.
func firmwareCode(version byte) []byte {
	const halt = 0xf4
	return cells{version, halt, halt, halt}.bytes()
}

func (v *vm) changeFirmware() {
	const versions = 4
	v.setFirmware((v.firmware + 1 + byte(v.rand.IntN(versions-1))) % versions)
}

// setFirmware installs a BIOS, or a UEFI firmware with new variables, whose size depends on the
// version.
func (v *vm) setFirmware(version byte) {
	v.log("install firmware", fmt.Sprint(version))

	v.editDefinition(func(d *libvirtxml.Domain) {
		var content cells
		v.firmware, v.disks = version, slices.DeleteFunc(v.disks, func(d disk) bool { return d.name == variables })
		d.OS.Loader, d.OS.NVRam = &libvirtxml.DomainLoader{Type: "rom", Path: v.file("rom", firmwareCode(version))}, nil

		if version != 0 {
			content = v.randomCells(4 << (version % 2 * 2))
			store := disk{
				id:      v.number(),
				name:    variables,
				idle:    true,
				storage: storage{image: v.file("fd", content.bytes()), format: "raw"},
			}
			d.OS.Loader.Type, d.OS.Loader.Readonly, d.OS.NVRam = "pflash", "yes", &libvirtxml.DomainNVRam{NVRam: store.image}
			v.disks = append(v.disks, store)
		}

		v.guest.record(v.now().with(variables, content))
	})
}

func (v *vm) editVariables() {
	if v.firmware == 0 {
		v.changeFirmware()
	}
	v.edit(variables, "raw", v.byName(variables).image)
}
