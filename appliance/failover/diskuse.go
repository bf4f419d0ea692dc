package failover

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/vfs"
)

// qemuWriteLock is the byte of an image that QEMU locks while it may write to it
// (RAW_LOCK_PERM_BASE + 1 in block/file-posix.c).
const qemuWriteLock = 101

// checkFree returns an error if another program uses a file or device. If a clone of this process
// has it open, only QEMU can be detected.
func checkFree(path string, cloned bool) error {
	if qemuWrites(path) {
		return fmt.Errorf("a VM is running on %s", path)
	}
	if cloned {
		return nil
	}

	f, err := vfs.OS{}.Claim(path)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return err
	case err != nil: // the gateway may have other permissions, and reports its own error
		return nil
	}
	return f.Close()
}

// qemuWrites reports whether a QEMU process has the file or device open for writing. It takes no
// lock itself.
func qemuWrites(path string) bool {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrPermission) { // libvirt gives the images of a running machine to QEMU's user
		return listedAsLocked(path)
	} else if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK, Start: qemuWriteLock, Len: 1}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type == unix.F_RDLCK
}

// listedAsLocked is like qemuWrites, but finds only processes of this computer. See proc_locks(5).
func listedAsLocked(path string) bool {
	var st unix.Stat_t
	locks, err := os.ReadFile("/proc/locks")
	if err != nil || unix.Stat(path, &st) != nil {
		return false
	}

	file := fmt.Sprintf(" %02x:%02x:%d ", unix.Major(st.Dev), unix.Minor(st.Dev), st.Ino)
	for line := range strings.Lines(string(locks)) {
		var first, last int64
		_, span, _ := strings.Cut(line, file)
		if n, _ := fmt.Sscan(span, &first, &last); n == 2 && first <= qemuWriteLock && qemuWriteLock <= last {
			return true
		}
	}

	return false
}

// kindOf returns the kind of the disk at a path.
func kindOf(path string) string {
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeDevice != 0 {
		return "block"
	}
	return "raw"
}
