package disk

import (
	"errors"
	"fmt"
	"io"

	intercept "github.com/weirstor/weir/intercept/vfs"
	"golang.org/x/sys/unix"
)

// Offsets of the bytes that QEMU locks in a disk image (see "Posix file locking bytes" in QEMU's block/file-posix.c). A
// process that uses permission n locks byte 100+n, and one that denies it to others locks byte 200+n. The locks are
// shared, so they are detected by testing for an exclusive lock.
const (
	qemuUsed   = 100
	qemuDenied = 200

	qemuWrite  = 1 // permission to write
	qemuResize = 3
)

// lockOutVMs fails if a VM is running on the file, and otherwise prevents QEMU from starting one. Readers are
// allowed. The lock is released when the file is closed. On file systems without locks it detects and prevents nothing.
func (b *file) lockOutVMs() error {
	for _, at := range []int64{qemuUsed + qemuWrite, qemuUsed + qemuResize, qemuDenied + qemuWrite, qemuDenied + qemuResize} {
		l := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart, Start: at, Len: 1}
		if err := unix.FcntlFlock(b.f.Fd(), unix.F_OFD_GETLK, &l); err == nil && l.Type != unix.F_UNLCK {
			return fmt.Errorf("%w: a virtual machine or a tool of QEMU has %s open%s", ErrBusy, b.path, intercept.DescribeHolder(b.path))
		}
	}
	for _, at := range []int64{qemuDenied + qemuWrite, qemuDenied + qemuResize} {
		l := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart, Start: at, Len: 1}
		if err := unix.FcntlFlock(b.f.Fd(), unix.F_OFD_SETLK, &l); errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			return fmt.Errorf("%w: %s is locked%s", ErrBusy, b.path, intercept.DescribeHolder(b.path))
		}
	}
	return nil
}

// openElsewhere implements the openElsewhere interface by requesting a write lease, which the kernel grants only if
// nobody else has the file open (fcntl(2), F_SETLEASE). If leases are unavailable, it returns true.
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
