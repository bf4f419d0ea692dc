package host

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Mount is a mounted file system on block devices.
type Mount struct {
	Path     string
	Type     string
	Writable bool
	Disks    []string // the devices at the bottom of its stack
	Start    int64    // its byte offset on its disk; -1 unless it lies directly on a disk or a partition
	Devices  []string // on which it lies directly
}

var unescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// Mounts lists each file system on block devices once, under the first of its mount points that no
// other mount hides.
func (h Host) Mounts() ([]Mount, error) {
	text, err := os.ReadFile(h.Path("/proc/self/mountinfo"))
	if err != nil {
		return nil, fmt.Errorf("listing the mounts: %w", err)
	}

	type entry struct{ number, path, kind, source, options string } // see proc_pid_mountinfo(5)
	var entries []entry
	top := map[string]string{} // the device number that is visible at a path
	for line := range strings.Lines(string(text)) {
		before, after, _ := strings.Cut(line, " - ")
		if a, b := strings.Fields(before), strings.Fields(after); len(a) >= 5 && len(b) >= 3 {
			e := entry{a[2], unescapeMount.Replace(a[4]), b[0], unescapeMount.Replace(b[1]), b[2]}
			entries, top[e.path] = append(entries, e), e.number
		}
	}

	var mounts []Mount
	seen := map[string]bool{}
	for _, e := range entries {
		if seen[e.number] || top[e.path] != e.number {
			continue
		}

		seen[e.number] = true
		var device string
		if dir := h.resolve("/sys/dev/block", e.number); dir != "" {
			device = filepath.Base(dir)
		} else if strings.HasPrefix(e.source, "/dev/") { // Btrfs has a device number of its own
			device = h.DeviceName(e.source)
		}

		if device == "" {
			continue
		}

		m := Mount{
			Path:     e.path,
			Type:     e.kind,
			Writable: strings.HasPrefix(e.options, "rw"),
			Disks:    h.DisksBelow(device),
			Start:    -1,
		}

		m.Devices = []string{device}
		for _, own := range h.glob("/sys/fs/btrfs/*/devices", device) {
			for _, member := range h.glob(filepath.Dir(own), "*") {
				m.Devices = append(m.Devices, filepath.Base(member))
				m.Disks = append(m.Disks, h.DisksBelow(filepath.Base(member))...)
			}
		}

		slices.Sort(m.Disks)
		m.Disks = slices.Compact(m.Disks)
		if len(m.Disks) == 1 && (device == m.Disks[0] || h.has("/sys/block", m.Disks[0], device, "partition")) {
			m.Start = h.number("/sys/class/block", device, "start") * 512
		}

		mounts = append(mounts, m)
	}

	return mounts, nil
}

// Shared reports whether several hosts write to the file system's disks.
func (m Mount) Shared() bool { return m.Type == "gfs2" || m.Type == "ocfs2" }

// BootDisk returns the disk from which the server probably boots, or "" if its system is not on a
// disk.
func BootDisk(mounts []Mount) string {
	for _, path := range []string{"/boot/efi", "/efi", "/boot", "/"} {
		if i := slices.IndexFunc(mounts, func(m Mount) bool { return m.Path == path }); i >= 0 {
			return mounts[i].Disks[0]
		}
	}
	return ""
}
