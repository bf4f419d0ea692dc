package vfs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Identity identifies a block device from sysfs: by the UUID of a device-mapper device, the backing
// file of a loop device, or the disk's WWN or serial number together with the partition number
// (Linux, Documentation/ABI/stable/sysfs-block).
func (OS) Identity(name string) (id string, device bool, err error) {
	st, err := os.Stat(name)
	if err != nil {
		return "", false, err
	}

	sys, ok := st.Sys().(*syscall.Stat_t)
	if st.Mode().Type() != os.ModeDevice || !ok {
		return "", false, nil
	}

	dir, err := filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(sys.Rdev), unix.Minor(sys.Rdev)))
	if err != nil {
		return "", true, nil // sysfs is not mounted, so the identity is unknown
	}
	return deviceIdentity(dir), true, nil
}

// deviceIdentity returns the identity of the device whose sysfs directory is dir.
func deviceIdentity(dir string) string {
	for _, own := range []string{"dm/uuid", "loop/backing_file"} {
		if s := attribute(dir, own); s != "" {
			return own + ":" + s
		}
	}

	part := attribute(dir, "partition")
	if part != "" {
		dir = filepath.Dir(dir) // the directory of the whole disk
	}

	for _, disk := range []string{"wwid", "device/wwid", "serial", "device/serial"} {
		if s := attribute(dir, disk); s != "" {
			return disk + ":" + s + ":" + part
		}
	}

	return ""
}

// attribute returns the value of a sysfs attribute, or "" if it cannot be read.
func attribute(dir, name string) string {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return ""
	}
	return strings.Join(strings.Fields(string(b)), " ")
}
