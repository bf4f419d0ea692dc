package vfs

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/tests/testenv"
)

// TestImageInUseByQEMU checks as a user who does not own the image, and therefore cannot get a
// lease on it.
func TestImageInUseByQEMU(t *testing.T) {
	testenv.NeedRoot(t, "act as another user")
	testenv.Need(t, "qemu-io")
	dir := t.TempDir()
	raw, overlay := filepath.Join(dir, "disk.img"), filepath.Join(dir, "overlay.qcow2")
	if err := errors.Join(os.WriteFile(raw, make([]byte, 1<<20), 0o600), os.Chmod(raw, 0o666), os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", raw, overlay).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	var stranger bool
	if err := asNobody(func() error { stranger = OS{}.DetectsAllWriters(raw); return nil }); err != nil {
		t.Fatal(err)
	}
	if owner := (OS{}).DetectsAllWriters(raw); !owner || stranger {
		t.Errorf("DetectsAllWriters is %v for the owner and %v for another user, want true and false", owner, stranger)
	}

	for _, c := range []struct {
		name                string
		qemuArgs            []string
		wantRead, wantClaim error
	}{
		{"writer", []string{"-f", "raw", raw}, ErrLocked, ErrLocked},
		{"backing file of a running machine", []string{overlay}, nil, ErrLocked},
		{"not opened", nil, nil, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			startQEMU(t, c.qemuArgs)
			if err := asNobody(func() error { return OS{}.CheckNoWriter(raw) }); !errors.Is(err, c.wantRead) {
				t.Errorf("CheckNoWriter: got %v, want %v", err, c.wantRead)
			}

			err := asNobody(func() error {
				f, err := OS{}.Claim(raw)
				if err != nil {
					return err
				}
				return f.Close()
			})
			if !errors.Is(err, c.wantClaim) || err != nil && !strings.Contains(err.Error(), "virtual machine") {
				t.Errorf("Claim: got %v, want %v", err, c.wantClaim)
			}
		})
	}
}

// startQEMU returns when qemu-io has opened its image, which stays open until the test ends.
func startQEMU(t *testing.T, args []string) {
	t.Helper()
	qemu := exec.Command("qemu-io", args...)
	in, inErr := qemu.StdinPipe()
	out, outErr := qemu.StdoutPipe()
	if err := errors.Join(inErr, outErr, qemu.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = in.Close(), qemu.Wait() })
	if _, err := bufio.NewReader(out).ReadString('>'); err != nil { // the prompt
		t.Fatal(err)
	}
}

// asNobody runs f in a thread without privileges.
func asNobody(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine, so nothing else runs with its changed user.
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, 65534, 65534, 65534); errno != 0 {
			result <- errno
			return
		}
		result <- f()
	}()
	return <-result
}
