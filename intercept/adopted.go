package intercept

import (
	"fmt"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// deviceSuffix ends the name of the link that records which block device a volume has adopted. The link's target is the
// device's identity.
const deviceSuffix = ".device"

// byPath is the prefix of the device names that udev keeps stable across reboots.
const byPath = "/dev/disk/by-"

func deviceName(dir string, id ident.VolumeID) string {
	raw, _ := baseNames(dir, id)
	return strings.TrimSuffix(raw, rawSuffix) + deviceSuffix
}

// rememberDevice stores the identity of the block device at path in the link name, because a name such as /dev/sdb can refer to
// another disk after a reboot. It does nothing for a regular file. The link becomes durable with the next sync of the
// directory.
func rememberDevice(fs vfs.FS, path, name string) error {
	id, device, err := fs.Identity(path)
	switch {
	case err != nil || !device:
		return err
	case id == "" && !strings.HasPrefix(path, byPath):
		return fmt.Errorf("%w: %s has no serial number or WWN by which it could be known again when the machine has started anew; give it by its name in /dev/disk/by-path", ErrImage, path)
	case id == "":
		return nil
	}
	return fs.Link(id, name)
}

// sameDevice returns an error if the device at path is not the one that rememberDevice recorded.
func sameDevice(fs vfs.FS, path, name string) error {
	want, err := fs.LinkedTo(name)
	if err != nil || want == "" {
		return err
	}
	got, _, err := fs.Identity(path)
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("%s is another device than the volume has adopted: it is %q, adopted was %q", path, got, want)
	}
	return nil
}
