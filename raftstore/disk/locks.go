package disk

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/vfs"
)

// lockOutVMs returns ErrBusy if a VM is running on the file, and otherwise prevents QEMU from
// starting one until the file is closed.
func (b *file) lockOutVMs() error {
	if err := vfs.LockOutQEMU(b.f); err != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	return nil
}

// openElsewhere implements the openElsewhere interface by requesting a write lease, which the
// kernel grants only if nobody else has the file open (fcntl(2), F_SETLEASE). If leases are
// unavailable, it returns true.
func (b *file) openElsewhere() bool {
	if b.block {
		return true
	}
	if _, err := unix.FcntlInt(b.f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return true
	}
	_, _ = unix.FcntlInt(b.f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // the lease was only a probe
	return false
}
