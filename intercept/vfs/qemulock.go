package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Offsets of the bytes that QEMU locks in a disk image (see "Posix file locking bytes" in QEMU's block/file-posix.c). A
// process that uses permission n locks byte 100+n, and one that denies it to others locks byte 200+n. The locks are
// shared, so they are detected by testing for an exclusive lock. Unlike a lease, that test needs no privilege.
const (
	qemuUsed   = 100
	qemuDenied = 200

	qemuWrite  = 1 // permission to write
	qemuResize = 3
)

// checkQEMULocks returns ErrLocked if QEMU has locked the write or the resize permission of f in one of the given ways, which are
// qemuUsed and qemuDenied. On file systems without locks it detects nothing.
func checkQEMULocks(f *os.File, ways ...int64) error {
	for _, way := range ways {
		for _, at := range []int64{way + qemuWrite, way + qemuResize} {
			l := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart, Start: at, Len: 1}
			if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &l); err == nil && l.Type != unix.F_UNLCK {
				return fmt.Errorf("a virtual machine or a QEMU tool has %s open: %w%s", f.Name(), ErrLocked, DescribeHolder(f.Name()))
			}
		}
	}
	return nil
}

// LockOutQEMU returns ErrLocked if QEMU writes to f or relies on its not changing. Otherwise it prevents QEMU from opening the file for
// writing until f is closed. On file systems without locks it detects and prevents nothing.
func LockOutQEMU(f *os.File) error {
	if err := checkQEMULocks(f, qemuUsed, qemuDenied); err != nil {
		return err
	}
	for _, at := range []int64{qemuDenied + qemuWrite, qemuDenied + qemuResize} {
		l := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart, Start: at, Len: 1}
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &l); errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			return fmt.Errorf("%s is locked: %w%s", f.Name(), ErrLocked, DescribeHolder(f.Name()))
		}
	}
	return nil
}
