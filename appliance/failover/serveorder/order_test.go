package serveorder

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

func TestProofHoldsOnlyForItsFileAndGroup(t *testing.T) {
	group, dir := ident.GroupID{UUID: ident.NewUUID()}, t.TempDir()
	path, other := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.WriteFile(other, nil, 0o600)); err != nil {
		t.Fatal(err)
	}

	d, err := NewDisk(group, "ds", path)
	if err := errors.Join(err, d.Check(group)); err != nil {
		t.Fatal(err)
	}
	if d.Check(ident.GroupID{}) == nil {
		t.Error("it holds for another group")
	}
	if (Disk{Volume: "ds", Path: other, Proof: d.Proof}).Check(group) == nil {
		t.Error("it holds for another path")
	}
	if err := os.Rename(other, path); err != nil || d.Check(group) == nil {
		t.Errorf("it holds for another file at its path: %v", err)
	}
}

// testdata/take.json is an order of release 0.7.0.
func TestStoredOrder(t *testing.T) {
	var in Request
	fixture, err := os.ReadFile("testdata/take.json")
	if err := errors.Join(err, json.Unmarshal(fixture, &in)); err != nil {
		t.Fatal(err)
	}
	r := in.Reserved[in.Disks[0].Path]
	if r.Point.End != 4711 || r.Point.Group != in.Group || r.Volume.IsZero() || r.Size != 8<<20 || r.State.Lo != 2 || r.Mark != "/dev/standby/ds 2048" {
		t.Errorf("%+v", r)
	}
}

func TestReservationEndsWithAWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	past := time.Unix(1e9, 0)
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, past, past)); err != nil {
		t.Fatal(err)
	}

	mark, err := vm.WriteMark(path)
	if err := errors.Join(err, os.Chmod(path, 0o660)); err != nil {
		t.Fatal(err)
	}

	v := chain.VolumeState{Volume: ident.VolumeID{UUID: ident.NewUUID()}, Size: 4096}
	all := Reservations{path: {Volume: v.Volume, Size: v.Size, Mark: mark}}
	if _, ok := all.Unwritten(path, v); !ok {
		t.Error("new permissions count as a write")
	}

	for _, other := range []chain.VolumeState{{Size: v.Size}, {Volume: v.Volume, Size: 2 * v.Size}} {
		if _, ok := all.Unwritten(path, other); ok {
			t.Errorf("it holds for volume %s of %d bytes", other.Volume, other.Size)
		}
	}

	if err := os.WriteFile(path, []byte("a machine has run"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, ok := all.Unwritten(path, v); ok {
		t.Error("it holds after a write")
	}
}
