package intercept

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
)

// plugged is the OS file system with a file that poses as a device.
type plugged struct {
	vfs.OS
	id string
}

func (p plugged) Identity(string) (string, bool, error) { return p.id, true, nil }

// TestAnotherDevice gives an adopted device's path to a different device. The group must not open.
func TestAnotherDevice(t *testing.T) {
	image := filepath.Join(t.TempDir(), "sdb")
	if err := os.WriteFile(image, make([]byte, mib), 0o600); err != nil {
		t.Fatal(err)
	}

	opt := testOptions()
	opt.FS = plugged{id: "wwid:one"}
	g, dir := create(t, opt)
	if _, err := g.CreateVolume(VolumeSpec{Name: "v", Size: mib, BlockSize: 512, Adopt: image}); err != nil {
		t.Fatal(err)
	}

	closeGroup(t, g)
	opt.FS = plugged{id: "wwid:two"}

	if g, err := Open(dir, opt); err == nil || !strings.Contains(err.Error(), "is not the device") {
		if err == nil {
			closeGroup(t, g)
		}
		t.Errorf("opened with another device: %v", err)
	}

	opt.FS = plugged{id: "wwid:one"}
	g, err := Open(dir, opt)
	if err != nil {
		t.Fatal(err)
	}

	closeGroup(t, g)
}

// A device without a unique identity cannot be adopted.
func TestNamelessDevice(t *testing.T) {
	image := filepath.Join(t.TempDir(), "vdb")
	if err := os.WriteFile(image, make([]byte, mib), 0o600); err != nil {
		t.Fatal(err)
	}

	opt := testOptions()
	opt.FS = plugged{}

	g, _ := create(t, opt)
	if _, err := g.CreateVolume(VolumeSpec{
		Name:      "v",
		Size:      mib,
		BlockSize: 512,
		Adopt:     image,
	}); !errors.Is(err, ErrImage) {
		t.Errorf("adopted: %v", err)
	}

	closeGroup(t, g)
}
