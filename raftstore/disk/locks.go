package disk

import (
	"errors"
	"fmt"
	"io"

	intercept "github.com/weirstor/weir/intercept/vfs"
	"golang.org/x/sys/unix"
)

// Bytes that QEMU locks in the file of a disk (its source, block/file-posix.c, "Posix file locking bytes"): 100 + n by who uses
// permission n of the disk, 200 + n by who lets nobody else have it. Locks are shared; whoever wants to know tries an exclusive one.
const (
	qemuUsed   = 100
	qemuDenied = 200

	qemuWrite  = 1 // permission to write
	qemuResize = 3
)

// lockMachines keeps QEMU from starting a machine on the file, and refuses one that a machine runs on. Who only reads is let in. The
// lock ends when the file is closed. On file systems without locks nothing is known, and nothing kept.
func (b *file) lockMachines() error {
	for _, at := range []int64{qemuUsed + qemuWrite, qemuUsed + qemuResize, qemuDenied + qemuWrite, qemuDenied + qemuResize} {
		l := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart, Start: at, Len: 1}
		if err := unix.FcntlFlock(b.f.Fd(), unix.F_OFD_GETLK, &l); err == nil && l.Type != unix.F_UNLCK {
			return fmt.Errorf("%w: a virtual machine or a tool of QEMU has %s open%s", ErrBusy, b.path, intercept.Holder(b.path))
		}
	}
	for _, at := range []int64{qemuDenied + qemuWrite, qemuDenied + qemuResize} {
		l := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart, Start: at, Len: 1}
		if err := unix.FcntlFlock(b.f.Fd(), unix.F_OFD_SETLK, &l); errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			return fmt.Errorf("%w: %s is locked%s", ErrBusy, b.path, intercept.Holder(b.path))
		}
	}
	return nil
}

// openElsewhere implements openElsewhere, by asking for a lease, which the kernel grants only on a file that nobody else has open (fcntl(2),
// F_SETLEASE). Where it can not be asked for, somebody may.
func (b *file) openElsewhere() bool {
	if b.block {
		return true
	}
	if _, err := unix.FcntlInt(b.f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return true
	}
	_, _ = unix.FcntlInt(b.f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // it was a question only
	return false
}
