package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Link makes a symbolic link.
func (OS) Link(path, name string) error { return os.Symlink(path, name) }

// LinkedTo reads a symbolic link.
func (OS) LinkedTo(name string) (string, error) {
	path, err := os.Readlink(name)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return path, err
}

// Claim opens a block device exclusively, as mounting it would (open(2), O_EXCL), or locks a
// regular file with flock(2). QEMU honors neither, so Claim also tests QEMU's locks. To detect
// other processes that have a file open, it requests a write lease. They go undetected where no
// lease is available; see leaseRefused.
func (OS) Claim(name string) (File, error) {
	st, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	switch st.Mode().Type() {
	case 0:
		return claimFile(name)
	case os.ModeDevice:
		return claimDevice(name, st)
	}
	return nil, fmt.Errorf("%s: %w", name, ErrKind)
}

func claimFile(name string) (File, error) {
	f, err := openOS(name, os.O_RDWR)
	if err != nil {
		return nil, err
	}

	if err := unix.Flock(f.fd(), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s is locked: %w%s", name, ErrLocked, DescribeHolder(name))
		}
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}

	err = checkQEMULocks(f.File, qemuAnyPurpose)
	if err == nil && leaseRefused(f.File, unix.F_WRLCK) {
		err = fmt.Errorf("%s is open: %w%s", name, ErrLocked, DescribeHolder(name))
	}

	if err != nil {
		f.Close()
		return nil, err
	}

	return f, nil
}

// leaseRefused reports whether the kernel refuses a lease on f because the file is open elsewhere:
// in any way for F_WRLCK, or for writing for F_RDLCK (fcntl(2), F_SETLEASE). It returns false if no
// lease is available. That is so for devices, on some file systems, and for another user's file
// unless the process has CAP_LEASE.
func leaseRefused(f *os.File, kind int) bool {
	refused, _ := probeLease(f, kind)
	return refused
}

// probeLease requests a lease and releases it. available reports whether the answer means anything.
func probeLease(f *os.File, kind int) (refused, available bool) {
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, kind)
	if err == nil {
		_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	}
	refused = errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EBUSY)
	return refused, refused || err == nil
}

// DetectsAllWriters reports whether Claim and CheckNoWriter notice every program that has the file
// open, and not only QEMU.
func (OS) DetectsAllWriters(name string) bool {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	_, available := probeLease(f, unix.F_RDLCK)
	return available
}

func claimDevice(name string, st os.FileInfo) (File, error) {
	f, err := openOS(name, os.O_RDWR|unix.O_EXCL)
	if errors.Is(err, unix.EBUSY) {
		if at := mountedAt(st); at != "" {
			return nil, fmt.Errorf("%s is mounted at %s: %w", name, at, ErrLocked)
		}
		return nil, fmt.Errorf("%s: %w (mounted, swap, or part of another device: lsblk shows which)", name, ErrLocked)
	}

	if err != nil {
		return nil, err
	}

	if err := checkQEMULocks(f.File, qemuAnyPurpose); err != nil {
		f.Close()
		return nil, err
	}

	return f, nil
}

// mountedAt returns the mount point of a block device, or "" if it is not mounted or that cannot be
// determined.
func mountedAt(st os.FileInfo) string {
	dev, ok := st.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}

	number := fmt.Sprintf("%d:%d", unix.Major(dev.Rdev), unix.Minor(dev.Rdev))
	mounts, _ := procfs.GetMounts() // after an error, there are none
	for _, m := range mounts {
		if m.MajorMinorVer == number {
			return m.MountPoint
		}
	}

	return ""
}

// CheckNoWriter returns ErrLocked if some process has the file or device open for writing. Where no
// lease is available, it detects only QEMU; see leaseRefused.
func (OS) CheckNoWriter(name string) error {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	if err := checkQEMULocks(f, qemuWriter); err != nil {
		return err
	}
	if leaseRefused(f, unix.F_RDLCK) {
		return fmt.Errorf("%s is open for writing: %w%s", name, ErrLocked, DescribeHolder(name))
	}
	return nil
}

// DescribeHolder searches /proc for another process that has the file open. It returns " (process
// N, NAME)" for use in a message, or "" if it finds none.
func DescribeHolder(name string) string {
	want, err := os.Stat(name)
	if err != nil {
		return ""
	}

	links, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid, so Glob cannot fail
	for _, link := range links {
		pid := strings.Split(link, "/")[2]
		if pid == fmt.Sprint(os.Getpid()) {
			continue
		}
		if st, err := os.Stat(link); err == nil && os.SameFile(st, want) {
			comm, _ := os.ReadFile(filepath.Join("/proc", pid, "comm")) // best effort: the name is only for display
			return fmt.Sprintf(" (process %s, %s)", pid, strings.TrimSpace(string(comm)))
		}
	}

	return ""
}
