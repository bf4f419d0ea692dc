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

// attachedDisk is a whole, writable disk.
type attachedDisk struct {
	device string   // such as /dev/sdc; another disk may have this name after a restart
	names  []string // in stableNames, sorted
	size   int64
	use    string // how the operating system uses it, or ""
}

// LocalDisk is a whole, writable disk of this computer.
type LocalDisk struct {
	Device string // such as /dev/sdc
	Name   string // a path that survives a restart; empty if the disk has no serial number
	Size   int64  // bytes
	Use    string // a sentence that says how the operating system uses the disk; empty if it does not
}

// LocalDisks lists the disks of this computer, without opening them.
func LocalDisks() (out []LocalDisk, _ error) {
	disks, err := allDisks("")
	for _, d := range disks {
		local := LocalDisk{Device: d.device, Size: d.size, Use: d.use}
		if len(d.names) > 0 {
			local.Name = d.names[0]
		}
		out = append(out, local)
	}
	return out, err
}

// attachedDisks is like allDisks, without those that the operating system uses.
func attachedDisks(root string) []attachedDisk {
	disks, _ := allDisks(root) // after an error there are none, because any disk may be the system's
	return slices.DeleteFunc(disks, func(d attachedDisk) bool { return d.use != "" })
}

// allDisks lists the disks of the machine whose /sys, /dev and /proc are below root. It opens none
// of them, because an exclusive open would make a concurrent attempt to use the disk fail. See
// Linux, Documentation/ABI/stable/sysfs-block.
func allDisks(root string) (disks []attachedDisk, _ error) {
	used, err := mountedDevices(root)
	if err != nil {
		return nil, err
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
		if sectors > 0 && isWritableHardware(dir) {
			disks = append(disks, attachedDisk{
				device: root + "/dev/" + entry.Name(),
				names:  names[entry.Name()],
				size:   sectors * 512,
				use:    systemUse(dir, used),
			})
		}
	}

	return disks, nil
}

// isWritableHardware excludes virtual devices such as logical volumes, and drives with removable
// media.
func isWritableHardware(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "device"))
	return err == nil && sysfsValue(dir, "ro") == "0" && sysfsValue(dir, "removable") != "1"
}

// systemUse says whether a disk or one of its partitions is mounted, is swap space, or is part of
// another device. Otherwise it returns "".
func systemUse(dir string, mounted map[string]bool) string {
	partitions, _ := filepath.Glob(filepath.Join(dir, filepath.Base(dir)+"*"))
	for _, part := range append(partitions, dir) {
		device := "/dev/" + filepath.Base(part)
		if holders, _ := os.ReadDir(filepath.Join(part, "holders")); len(holders) > 0 {
			return device + " is part of the device " + holders[0].Name()
		}
		if mounted[sysfsValue(part, "dev")] || mounted[device] {
			return device + " is mounted, or is swap space"
		}
	}
	return ""
}

// mountedDevices returns the words of the tables of mounts and swap areas. They include each
// device's path, and for most file systems also its MAJOR:MINOR (proc_pid_mountinfo(5)).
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
