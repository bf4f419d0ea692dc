package disk

import (
	"bytes"
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

func TestFirstFillStopsAtTheReserve(t *testing.T) {
	testenv.NeedRoot(t, "mount a small file system")
	r := newRealDisk(t, Refuse)
	dir := filepath.Dir(r.spec.Place)
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=6m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })

	m := r.h.add(bytes.Repeat([]byte{1}, 5<<20))
	for range 2 {
		err := r.Follow(t.Context(), r.h)
		if space := reserve.Measure(dir); !errors.Is(err, target.ErrNoSpace) || space.Free < space.Reserve() {
			t.Fatalf("the fill ended with %v, and left %+v", err, space)
		}
	}

	if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, "size=8m"); err != nil {
		t.Fatal(err)
	}

	r.shows(m)
}
