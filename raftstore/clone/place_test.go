package clone

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// A file that is in use, such as an adopted image or a standby disk, is neither used for a new
// clone nor served again after a restart. Nobody else can claim a clone's file while it is served.
func TestPlaceOfAnother(t *testing.T) {
	dir, p, base := t.TempDir(), newPins(), newMemory(6, size)
	place := filepath.Join(dir, "disk.img")
	if err := os.WriteFile(place, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	other, err := vfs.OS{}.Claim(place)
	if err != nil {
		t.Fatal(err)
	}

	folder := filepath.Join(dir, "clones")
	s := mustOpen(t, vfs.OS{}, folder, p, base)
	spec := specOf("a", "v")
	spec.Volumes[0].Place = place

	if _, err := s.Create(t.Context(), spec); !errors.Is(err, ErrSpec) || !errors.Is(err, vfs.ErrLocked) {
		t.Fatalf("a clone at a place in use: %v", err)
	}
	if st, err := os.Stat(place); err != nil || st.Size() != 0 {
		t.Errorf("the place was changed: %v, %v", st, err)
	}

	other.Close()
	if _, err := s.Create(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	if _, err := (vfs.OS{}).Claim(place); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("the place of a clone is claimed by another: %v", err)
	}

	mustClose(t, s)

	if other, err = (vfs.OS{}).Claim(place); err != nil {
		t.Fatal(err)
	}

	s = mustOpen(t, vfs.OS{}, folder, p, base)
	if c := s.Find("a"); c == nil || !errors.Is(c.Err(), vfs.ErrLocked) || len(c.Devices()) != 0 {
		t.Errorf("a clone whose place is in use is served: %+v", c)
	}

	mustClose(t, s)
	other.Close()
	s = mustOpen(t, vfs.OS{}, folder, p, base)
	if c := s.Find("a"); c == nil || c.Err() != nil {
		t.Errorf("it is not served afterwards: %v", c.Err())
	}

	mustClose(t, s)
}

// Flushed writes to a clone whose file is in another directory survive a power loss.
func TestPlacePowerLoss(t *testing.T) {
	fs, p, base := vfstest.NewMem(1), newPins(), newMemory(7, size)
	s := mustOpen(t, fs, dir, p, base)
	spec := specOf("a", "v")
	spec.Volumes[0].Place = "/elsewhere/disk.img"

	c, err := s.Create(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}

	d := c.Device("v")
	if err := d.WriteAt([]byte("kept"), 5000, true); err != nil {
		t.Fatal(err)
	}

	want := contentOf(t, d)
	fs.SetHook(func(vfstest.Op) error { return vfstest.ErrPowerLost })
	_ = s.Close()
	s = mustOpen(t, fs.AfterPowerLoss(), dir, p, base)
	defer mustClose(t, s)

	if c = s.Find("a"); c == nil || c.Err() != nil {
		t.Fatalf("not served after a power loss: %v", c.Err())
	}
	if !bytes.Equal(contentOf(t, c.Device("v")), want) {
		t.Error("other content after a power loss")
	}
}
