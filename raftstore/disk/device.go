package disk

import (
	"errors"
	"fmt"
	"io/fs"

	intercept "github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/raftstore/packs/durable"
	"github.com/weirstor/weir/target/errkind"
)

// identityBytesMax bounds what is remembered of a device.
const identityBytesMax = 64 << 10

// identified is a Backing that can tell which device it is, whatever its name: "" where the device does not say.
type identified interface{ identity() (string, error) }

// identity implements identified, by what the kernel knows of the device that is open.
func (b *file) identity() (string, error) {
	id, _, err := intercept.OS{}.Identity(fmt.Sprintf("/proc/self/fd/%d", b.f.Fd()))
	return id, err
}

// sameDevice refuses a device that is not the one that the disk was first opened with: names such as /dev/sdb move from one to another
// when a machine starts anew.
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
		r.log.Warn("the device has no serial number or WWN: it is known by its name alone, which another one may have when the machine has started anew")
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
