package disk

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// stableNames is the directory in which udev names disks by their serial number or WWN.
const stableNames = "/dev/disk/by-id"

// attachedDisk is a whole, writable disk that the operating system does not use.
type attachedDisk struct {
	device string   // such as /dev/sdc; another disk may have this name after a restart
	names  []string // in stableNames, sorted
	size   int64
}

// attachedDisks lists the disks of the machine whose /sys, /dev and /proc are below root. It opens none of them, because an exclusive
// open would make a concurrent attempt to use the disk fail. See Linux, Documentation/ABI/stable/sysfs-block.
func attachedDisks(root string) (disks []attachedDisk) {
	used, err := mountedDevices(root)
	if err != nil {
		return nil // any disk may be the system's
	}
	names := map[string][]string{}
	links, _ := os.ReadDir(root + stableNames) // it is absent if no disk has a serial number
	for _, link := range links {
		name := filepath.Join(root+stableNames, link.Name())
		target, err := os.Readlink(name)
		if err == nil && !strings.HasPrefix(link.Name(), "lvm-pv-uuid-") { // that name comes from the disk's content
			names[filepath.Base(target)] = append(names[filepath.Base(target)], name)
		}
	}
	entries, _ := os.ReadDir(root + "/sys/block")
	for _, entry := range entries {
		dir := filepath.Join(root+"/sys/block", entry.Name())
		sectors, _ := strconv.ParseInt(sysfsValue(dir, "size"), 10, 64)
		if sectors > 0 && isWritableHardware(dir) && !usedBySystem(dir, used) {
			disks = append(disks, attachedDisk{device: root + "/dev/" + entry.Name(), names: names[entry.Name()], size: sectors * 512})
		}
	}
	return disks
}

// isWritableHardware excludes virtual devices such as logical volumes, and drives with removable media.
func isWritableHardware(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "device"))
	return err == nil && sysfsValue(dir, "ro") == "0" && sysfsValue(dir, "removable") != "1"
}

// usedBySystem reports whether a disk or one of its partitions is mounted, is swap space, or is part of another device.
func usedBySystem(dir string, mounted map[string]bool) bool {
	partitions, _ := filepath.Glob(filepath.Join(dir, filepath.Base(dir)+"*"))
	return slices.ContainsFunc(append(partitions, dir), func(part string) bool {
		holders, _ := os.ReadDir(filepath.Join(part, "holders"))
		return len(holders) > 0 || mounted[sysfsValue(part, "dev")] || mounted["/dev/"+filepath.Base(part)]
	})
}

// mountedDevices returns the words of the tables of mounts and swap areas. They include each device's path, and for most file systems
// also its MAJOR:MINOR (proc_pid_mountinfo(5)).
func mountedDevices(root string) (map[string]bool, error) {
	mounts, err := os.ReadFile(root + "/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	swaps, _ := os.ReadFile(root + "/proc/swaps") // a kernel may have no swap support
	words := map[string]bool{}
	for word := range strings.FieldsSeq(string(mounts) + "\n" + string(swaps)) {
		words[word] = true
	}
	return words, nil
}

// sysfsValue returns an attribute, or "" if it cannot be read.
func sysfsValue(dir, name string) string {
	b, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(b))
}
