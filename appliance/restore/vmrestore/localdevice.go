package vmrestore

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect/vm"
)

// This file finds the block devices that no other host can reach. While a Session keeps such a
// device open, its content cannot be rolled back either, so Options.Recheck need not read it. A ZFS
// volume does not count, because it can be rolled back while it is open.

// localControllers are the SCSI drivers of controllers whose disks belong to one computer. An HBA
// for SAS, Fibre Channel or iSCSI may lead to a shared array, and a hypervisor may share a virtual
// disk.
var localControllers = []string{"ahci", "ata_piix", "megaraid_sas", "hpsa", "smartpqi", "aacraid", "usb-storage", "uas"}

// localStamp returns "" unless only this host can write to the chain. Otherwise the text changes
// with each write to the file behind a loop device, which the device's own stamp does not show.
func localStamp(c vm.Chain) string {
	var all []string
	for _, path := range slices.Concat(c.Own, c.Backing) {
		if vm.ShowsAllChanges(path) {
			continue
		}

		var st unix.Stat_t
		if !vm.IsDevice(path) || unix.Stat(path, &st) != nil {
			return ""
		}

		stamp, local := localDevice(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev))))
		if !local {
			return ""
		}

		all = append(all, path+stamp)
	}

	return strings.Join(all, "\n")
}

// localAtEnd returns the localStamp of a disk at the end of a Sync, or "" unless the whole content
// of a local device is known.
func (d *disk) localAtEnd() string {
	known := d.whole || d.stayedOpen
	if !known || d.local == "" {
		return ""
	}
	return localStamp(d.chain)
}

// localDevice examines a block device by its directory in sysfs. A kind of device that it does not
// know counts as shared.
func localDevice(sysfs string) (stamp string, local bool) {
	dir, err := filepath.EvalSymlinks(sysfs)
	if err != nil {
		return "", false
	}
	if attribute(dir, "partition") != "" {
		dir = filepath.Dir(dir)
	}

	switch name := filepath.Base(dir); {
	case strings.HasPrefix(name, "dm-"), strings.HasPrefix(name, "md"):
		return localSlaves(dir)
	case strings.HasPrefix(name, "loop"):
		return localLoopFile(attribute(dir, "loop/backing_file"))
	case strings.HasPrefix(name, "nvme"):
		return "", localNamespace(dir)
	}

	for ; dir != "/"; dir = filepath.Dir(dir) {
		if driver := attribute(dir, filepath.Join("scsi_host", filepath.Base(dir), "proc_name")); driver != "" {
			return "", slices.Contains(localControllers, driver)
		}
	}

	return "", false
}

// localSlaves examines the devices beneath a logical volume or an MD array.
func localSlaves(dir string) (stamp string, local bool) {
	slaves, _ := filepath.Glob(filepath.Join(dir, "slaves", "*")) // the pattern is valid
	for _, slave := range slaves {
		part, local := localDevice(slave)
		if !local {
			return "", false
		}
		stamp += part
	}
	return stamp, len(slaves) > 0
}

// localLoopFile examines the file behind a loop device. If it is hidden from this process, its
// nearest visible directory decides.
func localLoopFile(path string) (stamp string, local bool) {
	if !filepath.IsAbs(path) {
		return "", false
	}
	stamp, _ = vm.WriteStamp(path) // a hidden file has none
	for path != "/" && unix.Access(path, unix.F_OK) != nil {
		path = filepath.Dir(path)
	}
	return stamp, vm.ShowsAllChanges(path)
}

// localNamespace reports whether all controllers of an NVMe namespace are on the PCIe bus. Its
// parent is a controller or a subsystem.
func localNamespace(dir string) bool {
	parent := filepath.Dir(dir)
	controllers, _ := filepath.Glob(filepath.Join(parent, "nvme*")) // the pattern is valid
	var transports []string
	for _, controller := range append(controllers, parent) {
		if transport := attribute(controller, "transport"); transport != "" {
			transports = append(transports, transport)
		}
	}
	return slices.Equal(slices.Compact(transports), []string{"pcie"})
}

// attribute returns the content of a file in sysfs, or "" if the device lacks it.
func attribute(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(text))
}
