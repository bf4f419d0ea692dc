package fstest

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/tests/testenv"
)

// Mount mounts an image and returns the mount point and a function that unmounts it. That function
// also runs when the test ends. kind is ext4, xfs or ntfs. Mount needs root and skips the test
// without it.
func Mount(t testing.TB, path, kind string) (dir string, unmount func()) {
	t.Helper()
	testenv.NeedRoot(t, "mount file systems")

	dir = t.TempDir()
	if kind == "ntfs" {
		Tool(t, "ntfs-3g", "ntfs-3g", path, dir)
	} else {
		mountLoop(t, path, dir, kind)
	}

	mounted := true
	unmount = func() {
		if !mounted {
			return
		}

		mounted = false

		// A process that a parallel test is starting holds copies of this test's closed files until
		// it has called exec.
		var err error
		testenv.Until(t, "the file system is unused", func() bool {
			err = unix.Unmount(dir, 0)
			return !errors.Is(err, unix.EBUSY)
		})

		if err != nil {
			t.Errorf("unmount %s: %v", dir, err)
		} else if kind == "ntfs" {
			awaitUnlocked(t, path)
		}
	}
	t.Cleanup(unmount)
	return dir, unmount
}

// awaitUnlocked waits until ntfs-3g releases its lock on an image, because it continues to write
// after umount returns.
func awaitUnlocked(t testing.TB, path string) {
	t.Helper()
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	f := Open(t, path).File
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &lock)
	}
	lock.Type = unix.F_UNLCK
	if err = errors.Join(err, unix.FcntlFlock(f.Fd(), unix.F_SETLK, &lock)); err != nil {
		t.Errorf("wait for ntfs-3g: %v", err)
	}
}

// mountLoop mounts an image through a loop device that is released on unmount.
func mountLoop(t testing.TB, path, dir, kind string) {
	t.Helper()
	out, err := exec.Command("mount", "-t", kind, "-o", "loop,noatime", path, dir).CombinedOutput()
	if err == nil {
		return
	}
	if s := string(out); strings.Contains(s, "loop") && !strings.Contains(s, "wrong fs") {
		testenv.Missing(t, "needs a loop device: %s", s)
	}
	t.Fatalf("mount: %v: %s", err, out)
}
