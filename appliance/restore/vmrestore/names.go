package vmrestore

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

func nameOf(disk *virt.Node) string { return disk.Find("target").Attr("dev") }

// prefixOf returns the part of a disk's name that depends on its bus, such as vd.
func prefixOf(name string) string { return name[:min(len(name), 2)] }

// nameDisks gives each disk the name that it has at the point, because the restored guest expects
// it there. If a drive that stays has that name, or rounds exclude it, the disk gets a free one on
// the same bus. before lists the drives of the domain.
func (j *job) nameDisks(before []*drive) {
	taken := slices.Clone(j.target.Exclude)
	for _, x := range j.domain.root.All("devices", "disk") {
		if j.diskAt(x) == nil {
			taken = append(taken, nameOf(x))
		}
	}

	names := map[*disk]string{}
	for _, choose := range []func(*disk) string{
		func(d *disk) string { return d.Name },
		(*disk).presentName,
		func(d *disk) string { return freeName(prefixOf(d.Name), taken) },
	} {
		for _, d := range j.disks {
			if name := choose(d); names[d] == "" && name != "" && !slices.Contains(taken, name) {
				names[d], taken = name, append(taken, name)
			}
		}
	}

	var moved []*disk
	for _, d := range j.disks {
		old, name := nameOf(d.element), names[d]
		if d.Name == vm.NVRAMDisk {
			continue
		}

		if name != d.Name {
			j.note("disk %s of the recovery point is attached as %s, because its name is in use or excluded", d.Name, name)
		} else if old != "" && old != name {
			j.note("the VM's disk %s gets the name %s, which it has at the recovery point", old, name)
		}

		if old != name {
			j.rename(d, name, before)
		}
		if old != name || d.action == api.RestoreAttach {
			moved = append(moved, d)
		}
	}

	for _, d := range moved {
		j.dropIfTaken(d.element, "address")
	}
}

// presentName returns the disk's name in the domain, or "" if that is on another bus, for which the
// restored guest may have no driver.
func (d *disk) presentName() string {
	if name := nameOf(d.element); prefixOf(name) == prefixOf(d.Name) {
		return name
	}
	return ""
}

func freeName(prefix string, taken []string) string {
	const ideDisks = 4
	for i := 0; ; i++ {
		if prefix == "hd" && i == ideDisks {
			return freeName("sd", taken)
		}
		if name := prefix + hostconfig.DriveLetters(i); !slices.Contains(taken, name) {
			return name
		}
	}
}

// rename changes the target of a disk. A guest orders its disks by their addresses, so the disk
// takes that of the drive that had the name.
func (j *job) rename(d *disk, name string, before []*drive) {
	x, bus := d.element, string(d.hardware.Bus)
	if bus == "" || prefixOf(name) != prefixOf(d.Name) {
		bus = cmp.Or(map[string]string{"vd": "virtio", "hd": "ide"}[prefixOf(name)], "sata")
	}
	if x.Find("target").Attr("bus") != bus {
		j.changeBus(x, bus)
	}

	x.Find("target").Set("dev", name)
	x.Remove(x.Find("address"))

	for _, v := range before {
		if was, _ := virt.ParseXML(v.storage.XML); v.Name == name && was.Find("target").Attr("bus") == bus {
			x.Children = append(x.Children, was.All("address")...)
		}
	}
}

// changeBus moves a disk to another bus, without the settings that only its old bus has.
func (j *job) changeBus(x *virt.Node, bus string) {
	x.Ensure("target").Attrs = []virt.Attribute{{Name: "bus", Value: bus}}
	x.Unset("model")
	driver := x.Ensure("driver")
	for _, name := range []string{"iothread", "ioeventfd", "event_idx", "queues", "queue_size", "iommu", "ats", "packed", "page_per_vq"} {
		driver.Unset(name)
	}

	driver.Remove(driver.Find("iothreads"))
	x.Remove(x.Find("vendor"))
	x.Remove(x.Find("product"))

	if bus != "scsi" && bus != "ide" {
		x.Remove(x.Find("wwn"))
	}

	devices := j.domain.root.Find("devices")
	if bus == "scsi" && !slices.ContainsFunc(devices.All("controller"), func(c *virt.Node) bool { return c.Attr("type") == "scsi" }) {
		// libvirt would add a model that few guests can drive.
		devices.Add(&virt.Node{Name: "controller", Attrs: []virt.Attribute{{Name: "type", Value: "scsi"}, {Name: "model", Value: "virtio-scsi"}}})
	}
}
