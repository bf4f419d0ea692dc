package appliance

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// TestRepairDisk writes to a standby disk outside Weir. Verify reports the range, repair rewrites
// it and saves the foreign data, and the disk continues to receive writes.
func TestRepairDisk(t *testing.T) {
	c := testConfig(t)
	place := filepath.Join(t.TempDir(), "disk.img")
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	c.Disks = []config.Disk{{Volume: "v", Kind: "raw", Place: place, Policy: "refuse"}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	put(t, s, "v", bytes.Repeat([]byte("content "), 8192), 0)
	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}

	f, err := os.OpenFile(place, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("not ours"), 8192); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	v, err := s.verifier.Verify(t.Context(), "v", quiet)
	if err != nil || v.Equal || len(v.Disks) != 1 || len(v.Disks[0].Differ) != 1 || v.Disks[0].Differ[0] != (api.Range{Off: 8192, Len: 4096}) {
		t.Fatalf("verify: %+v, %v", v, err)
	}

	r, err := s.standbyDisks.RepairDisk(t.Context(), v.Disks[0].Disk.ID, quiet)
	if err != nil || r.Found.Equal || r.After == nil || !r.After.Equal {
		t.Fatalf("repair: %+v, %v", r, err)
	}
	if saved, err := os.ReadFile(r.Saved); err != nil || !bytes.Contains(saved, []byte("not ours")) {
		t.Errorf("what was replaced is not in %q: %v", r.Saved, err)
	}
	if r, err := s.standbyDisks.RepairDisk(t.Context(), v.Disks[0].Disk.ID, quiet); err != nil || !r.Found.Equal || r.After != nil || r.Saved != "" {
		t.Errorf("repair of a sound disk: %+v, %v", r, err)
	}

	put(t, s, "v", bytes.Repeat([]byte("and on it goes. "), 32), 8192)
	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}
	if v, err := s.verifier.Verify(t.Context(), "v", quiet); err != nil || !v.Equal {
		t.Errorf("verify afterwards: %+v, %v", v, err)
	}
	if _, err := s.standbyDisks.RepairDisk(t.Context(), "no disk", quiet); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("a disk that is not there: %v", err)
	}
}
