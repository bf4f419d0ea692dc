package appliance

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/raftstore/disk"
)

// withStandbyDisk starts a system whose volume v has a standby disk with content, and returns the
// disk and its file.
func withStandbyDisk(t *testing.T) (s *System, id, place string) {
	t.Helper()
	c := testConfig(t)
	place = filepath.Join(t.TempDir(), "disk.img")
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	c.Disks = []config.Disk{{Volume: "v", Kind: "raw", Place: place, Policy: "refuse"}}
	s = start(t, api.RoleAll, c)
	t.Cleanup(func() { stop(t, s) })

	put(t, s, "v", bytes.Repeat([]byte("content "), 8192), 0)
	r, err := s.verifier.Wait(t.Context(), "v", quiet)
	if err != nil || len(r.Disks) != 1 {
		t.Fatalf("%+v, %v", r, err)
	}
	return s, r.Disks[0].ID, place
}

// writeBeside writes to a file outside Weir, as a machine started on it would.
func writeBeside(t *testing.T, place string) {
	t.Helper()
	f, err := os.OpenFile(place, os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt([]byte("not ours"), 512<<10)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A disk in an uncertain state is detached only with force. A missing file stays uncertain. A
// modified file soon becomes a conflict, and may then be detached.
//
//weir:race
func TestDiskInDoubtIsNotDetached(t *testing.T) {
	s, id, place := withStandbyDisk(t)
	if err := os.Remove(place); err != nil {
		t.Fatal(err)
	}
	if err := s.standbyDisks.DetachDisk(t.Context(), id, false); !errors.Is(err, api.ErrConflict) {
		t.Errorf("a disk whose file is gone is detached as if it held its point: %v", err)
	}
	if err := s.standbyDisks.DetachDisk(t.Context(), id, true); err != nil {
		t.Error(err)
	}
}

// A standby disk was modified in a range that the source does not write. A cutover refuses the disk
// until it is repaired.
//
//weir:race
func TestChangedDiskIsNotHandedOver(t *testing.T) {
	s, id, place := withStandbyDisk(t)
	writeBeside(t, place)
	c := migration.NewCutover(s.main(), &migrate.Migration{}, quiet)
	disks := []migrate.Disk{{ID: id, Volume: "v", Kind: "raw", Place: place}}
	if err := c.Drain(t.Context(), disks); !errors.Is(err, api.ErrConflict) && !errors.Is(err, api.ErrDiffers) {
		t.Errorf("a cutover takes a disk that was written to: %v", err)
	}
	if r, err := s.standbyDisks.RepairDisk(t.Context(), id, quiet); err != nil || r.After == nil || !r.After.Equal {
		t.Fatalf("repair: %+v, %v", r, err)
	}
	if err := c.Drain(t.Context(), disks); err != nil {
		t.Error(err)
	}
	if err := s.standbyDisks.DetachDisk(t.Context(), id, false); err != nil {
		t.Error(err)
	}
}

// A disk that its node cannot open is refused with the reason, and is not listed afterwards.
func TestPlaceThatCanNotBeUsed(t *testing.T) {
	s, _, _ := withStandbyDisk(t)
	dir := t.TempDir()
	used := filepath.Join(dir, "used")
	f, err := os.Create(used)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	for place, why := range map[string]string{
		filepath.Join(dir, "no", "such", "disk"): "no such file",
		dir:                                      "directory",
		used:                                     disk.ErrBusy.Error(),
	} {
		if d, err := s.standbyDisks.AddDisk(t.Context(), api.DiskAdd{
			Volume: "v",
			Kind:   "raw",
			Place:  place,
			Policy: "overwrite",
		}); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %+v, %v", place, d, err)
		}
	}

	if list, err := s.standbyDisks.Disks(t.Context()); err != nil || len(list) != 1 {
		t.Errorf("%+v, %v", list, err)
	}
}

// A disk can be added while nothing new reaches the provider, as on a link that is saturated for
// days.
//
//weir:race
func TestDiskWhileNothingIsCommitted(t *testing.T) {
	s, _, _ := withStandbyDisk(t)
	if _, err := s.groupControl.ChangeGroup(t.Context(), api.DefaultGroup, api.GroupChange{Limit: &api.LimitChange{Schedule: "512kbit"}}); err != nil {
		t.Fatal(err)
	}

	noise := make([]byte, 1<<20)                    // takes about 15 s at this limit
	_, _ = rand.NewChaCha8([32]byte{7}).Read(noise) // never fails
	put(t, s, "v", noise, 0)

	end, err := s.main().Path.Seal(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}

	place := filepath.Join(t.TempDir(), "second")
	if d, err := s.standbyDisks.AddDisk(t.Context(), api.DiskAdd{
		Volume: "v",
		Kind:   "raw",
		Place:  place,
	}); err != nil || d.Place != place {
		t.Errorf("%+v, %v", d, err)
	}

	if s.main().Path.Ledger().Committed.End >= end {
		t.Error("it was added when the line was free again")
	}
}

// A file that was adopted as the volume, as in a failback, cannot also be its standby disk.
func TestVolumeIsNotItsOwnDisk(t *testing.T) {
	image := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, bytes.Repeat([]byte("a day's "), 64<<10), 0o600); err != nil {
		t.Fatal(err)
	}

	s := start(t, api.RoleAll, testConfig(t))
	defer stop(t, s)

	if _, err := s.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: "v", Adopt: image}); err != nil {
		t.Fatal(err)
	}

	if _, err := s.standbyDisks.AddDisk(t.Context(), api.DiskAdd{
		Volume: "v",
		Kind:   "raw",
		Place:  image,
	}); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("added: %v", err)
	}

	a := s.main().Disks.StartAdder([]config.Disk{{
		Volume: "v",
		Kind:   "raw",
		Place:  image,
	}}) // as when the group is opened again

	if err := a.Wait(t.Context(), "v", quiet); err != nil {
		t.Error(err)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	if list, err := s.standbyDisks.Disks(t.Context()); err != nil || len(list) != 0 {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestDiskURIs(t *testing.T) {
	for place, good := range map[string]bool{
		"nbd://host/x": true,
		"nbds://host:99/x?tls-certificates=/etc/pki": true,
		"nbd+unix:///x?socket=/run/s":                true,
		"nbds+unix:///x?socket=/run/s":               true,
		"nbd+unix:///x":                              false,
		"http://host/x":                              false,
		"/a/file":                                    false,
	} {
		d := config.Disk{Volume: "v", Kind: "nbd", Place: place}
		if err := daemon.CheckDisk(&d, true); (err == nil) != good {
			t.Errorf("%s: %v", place, err)
		}
	}
}
