package host

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Freezes reports whether a cutover freezes the file system. FAT cannot be frozen, but nearly every
// server has an idle one for its firmware.
func (m Mount) Freezes() bool { return m.Writable && m.Type != "vfat" }

// RawWrites returns the write counters of the block devices on disks that a freeze of the file
// systems leaves writable. It fails if a program or the kernel keeps one of them open. Only the top
// of each stack counts, because a RAID array updates its members by itself. Swap space is left out,
// because it holds nothing that a copy needs.
func (h Host) RawWrites(disks []Disk, mounts []Mount) (map[string]string, error) {
	var swap []string
	for line := range strings.Lines(h.text("/proc/swaps")) {
		path, _, _ := strings.Cut(line, " ")
		swap = append(swap, h.DeviceName(path))
	}

	writers, counters := h.deviceWriters(), map[string]string{}
	for _, dir := range h.glob("/sys/class/block/*") {
		device := filepath.Base(dir)
		below := h.DisksBelow(device)
		onDisks := slices.ContainsFunc(disks, func(d Disk) bool { return slices.Contains(below, d.Device) })
		if !onDisks || len(h.glob(dir, "holders/*")) > 0 {
			continue
		}
		if writer := writers[device]; writer != "" {
			return nil, fmt.Errorf("%s has /dev/%s open for writing, which a freeze would not stop; end that program", writer, device)
		}

		mount := slices.IndexFunc(mounts, func(m Mount) bool { return slices.Contains(m.Devices, device) })
		frozen := mount >= 0 && mounts[mount].Freezes()
		partitioned := len(h.glob(dir, "*/partition")) > 0
		if frozen || partitioned || slices.Contains(swap, device) {
			continue
		}
		if mount < 0 && h.isClaimed(device) {
			return nil, fmt.Errorf("/dev/%s is in use by something that a freeze would not stop, such as ZFS, an iSCSI target or a container; release it", device)
		}

		// The sectors that were written and discarded; see the kernel's Documentation/block/stat.rst.
		if stat := strings.Fields(h.text(dir, "stat")); len(stat) > 13 {
			counters[device] = stat[6] + " " + stat[13]
		}
	}

	return counters, nil
}

// deviceWriters names a process for each block device that is open for writing.
func (h Host) deviceWriters() map[string]string {
	writers := map[string]string{}
	for _, fd := range h.glob("/proc/[0-9]*/fd/*") {
		// Looking at other files could block on a network file system.
		if name, _ := os.Readlink(h.Path(fd)); !strings.HasPrefix(name, "/dev/") {
			continue
		}

		// The link has the permissions with which the file was opened.
		var link, file unix.Stat_t
		if unix.Lstat(h.Path(fd), &link) != nil || unix.Stat(h.Path(fd), &file) != nil {
			continue
		}
		if link.Mode&unix.S_IWUSR == 0 || file.Mode&unix.S_IFMT != unix.S_IFBLK {
			continue
		}

		process := filepath.Dir(filepath.Dir(fd))
		device := h.resolve("/sys/dev/block", fmt.Sprintf("%d:%d", unix.Major(file.Rdev), unix.Minor(file.Rdev)))
		writers[filepath.Base(device)] = fmt.Sprintf("process %s (%s)", filepath.Base(process), h.text(process, "comm"))
	}
	return writers
}

// isClaimed reports whether a block device is open exclusively.
func (h Host) isClaimed(device string) bool {
	f, err := os.OpenFile(h.Path("/dev", device), os.O_RDONLY|os.O_EXCL, 0)
	if err == nil {
		_ = f.Close() // it was only opened
	}
	return errors.Is(err, unix.EBUSY)
}
