package disk

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/weirstor/weir/intercept/durable"
	intercept "github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/errkind"
)

// identityBytesMax is the maximum size of a stored device identity.
const identityBytesMax = 64 << 10

// identified is a Backing that can identify its device independently of the device's name. The
// identity is "" if the device reports none.
type identified interface{ identity() (string, error) }

// identity implements identified, using the kernel's information about the open device.
func (b *file) identity() (string, error) {
	id, _, err := intercept.OS{}.Identity(fmt.Sprintf("/proc/self/fd/%d", b.f.Fd()))
	return id, err
}

// sameDevice returns an error if b is not the device with which the disk was first opened. Names
// such as /dev/sdb can move between devices on reboot.
func (r *records) sameDevice(b Backing) error {
	device, ok := b.(identified)
	if !ok || r.spec.Kind != Block {
		return nil
	}

	got, err := device.identity()
	if err != nil {
		return fmt.Errorf("identity of the device: %w", err)
	}

	path := r.fs.PathJoin(r.dir, r.spec.ID.String()+".device")
	want, err := durable.ReadFile(r.fs, path, identityBytesMax)
	switch {
	case errors.Is(err, fs.ErrNotExist) && got == "":
		r.log.Warn("the device has no serial number or WWN, so it is identified only by its name, which another device may have after a restart")
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return durable.WriteFile(r.fs, path, path+".tmp", []byte(got))
	case err != nil:
		return fmt.Errorf("identity of the device: %w", err)
	case string(want) != got:
		return errkind.Conflict.Errorf("another device has the name of the disk: it is %q, the disk is %q; "+
			"give the disk its name back, or detach it and add this one", got, want)
	}

	return nil
}
