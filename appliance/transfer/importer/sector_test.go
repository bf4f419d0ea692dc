package importer

import (
	"os"
	"path/filepath"
	"testing"
)

// TestSectors finds the sector size that a partition table was written for.
func TestSectors(t *testing.T) {
	for _, c := range []struct {
		name string
		at   []int64 // offsets of partition tables
		size int64
		want int
	}{
		{"no table", nil, 1 << 20, 512},
		{"written for 512", []int64{512}, 1 << 20, 512},
		{"written for 4096", []int64{4096}, 1 << 20, 4096},
		{"both, as after a change", []int64{512, 4096}, 1 << 20, 512},
		{"too short for one", nil, 512, 512},
	} {
		path := filepath.Join(t.TempDir(), "image")
		b := make([]byte, c.size)
		for _, off := range c.at {
			copy(b[off:], "EFI PART")
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := SectorsAt(path); err != nil || s.Size() != c.want {
			t.Errorf("%s: %+v, %v, want %d", c.name, s, err, c.want)
		}
	}

	if s := (Sectors{Device: 4096}); s.Size() != 4096 {
		t.Errorf("a device without a table: %d", s.Size())
	}
	if s := (Sectors{Device: 4096, Table: 512}); s.Size() != 512 {
		t.Errorf("a table for other sectors than those of the device: %d", s.Size())
	}
}
