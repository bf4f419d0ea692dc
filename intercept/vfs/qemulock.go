package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Offsets of the bytes that QEMU locks in a disk image (see "Posix file locking bytes" in QEMU's
// block/file-posix.c). A process that uses permission n locks byte 100+n, and one that denies it to
// others locks byte 200+n. The locks are shared, so they are detected by testing for an exclusive
// lock. Unlike a lease, that test needs no privilege.
const (
	qemuUsed   = 100
	qemuDenied = 200

	qemuRead   = 0 // permission to read consistent data
	qemuWrite  = 1
	qemuResize = 3
)

var (
	qemuWriter     = []int64{qemuUsed + qemuWrite, qemuUsed + qemuResize}
	qemuNoWriters  = []int64{qemuDenied + qemuWrite, qemuDenied + qemuResize}
	qemuAnyPurpose = slices.Concat([]int64{qemuUsed + qemuRead}, qemuWriter, qemuNoWriters)
)

// checkQEMULocks returns ErrLocked if one of the given bytes of f is locked. On file systems
// without locks it detects nothing.
func checkQEMULocks(f *os.File, bytes []int64) error {
	for _, at := range bytes {
		l := unix.Flock_t{Type: unix.F_WRLCK, Whence: io.SeekStart, Start: at, Len: 1}
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &l); err == nil && l.Type != unix.F_UNLCK {
			return fmt.Errorf("a virtual machine or a QEMU tool has %s open: %w%s", f.Name(), ErrLocked, DescribeHolder(f.Name()))
		}
	}
	return nil
}

// LockOutQEMU returns ErrLocked if QEMU writes to f or relies on its not changing. Otherwise it
// prevents QEMU from opening the file for writing until f is closed. On file systems without locks
// it detects and prevents nothing.
func LockOutQEMU(f *os.File) error {
	if err := checkQEMULocks(f, slices.Concat(qemuWriter, qemuNoWriters)); err != nil {
		return err
	}
	for _, at := range qemuNoWriters {
		l := unix.Flock_t{Type: unix.F_RDLCK, Whence: io.SeekStart, Start: at, Len: 1}
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &l); errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
			return fmt.Errorf("%s is locked: %w%s", f.Name(), ErrLocked, DescribeHolder(f.Name()))
		}
	}
	return nil
}
