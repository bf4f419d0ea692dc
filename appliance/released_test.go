package appliance

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/iscsi"
)

// Discovery lists a new volume once, by its name with the ID, as in 0.2.0. A login by the short
// name of 0.1.0 reaches the same disk.
func TestReleasedTargetNames(t *testing.T) {
	s := oneVolumeSystem(t)
	short := iscsi.IQN(s.overview.Status().Volumes[0].Name)
	listed := targetsOf(t, s)
	if len(listed) != 1 || listed[0] == short {
		t.Fatalf("discovery lists %q, want one name with an ID", listed)
	}
	if a, b := unitNameOf(t, s, short), unitNameOf(t, s, listed[0]); a != b {
		t.Errorf("the short name reaches %s, the listed one %s", a, b)
	}
}

// A disk that its node cannot open is refused, as in 0.2.0. Nothing is left of the attempt, so a
// script can repeat it.
func TestReleasedDiskAdd(t *testing.T) {
	s := oneVolumeSystem(t)
	dir := filepath.Join(t.TempDir(), "later")
	add := api.DiskAdd{Volume: s.overview.Status().Volumes[0].Name, Kind: "raw", Place: filepath.Join(dir, "v.img")}
	if _, err := s.standbyDisks.AddDisk(t.Context(), add); err == nil {
		t.Fatal("a disk in a missing directory was added")
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := s.standbyDisks.AddDisk(t.Context(), add); err != nil {
		t.Errorf("after creating the directory: %v", err)
	}
}
