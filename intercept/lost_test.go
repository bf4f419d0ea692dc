package intercept

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestLostFiles removes the checkpoint, and a base that holds unsent blocks.
// Open, or Create if the checkpoint is missing, must report the damage and
// leave the remaining files unchanged.
func TestLostFiles(t *testing.T) {
	for _, lost := range []string{"checkpoint", "base-*.raw"} {
		t.Run(lost, func(t *testing.T) {
			g, dir := create(t, testOptions())
			v, err := g.CreateVolume(VolumeSpec{Name: "v", Size: mib, BlockSize: 512})
			if err != nil {
				t.Fatal(err)
			}
			if err := v.WriteAt(bytes.Repeat([]byte{7}, 4096), 0, true); err != nil {
				t.Fatal(err)
			}

			g.SetReplication(false)
			awaitDestaged(t, g, seal(t, g, ""))
			closeGroup(t, g)

			found, err := filepath.Glob(filepath.Join(dir, lost))
			if err != nil || len(found) != 1 {
				t.Fatalf("%v, %v", found, err)
			}

			moved := found[0] + ".moved"
			if err := os.Rename(found[0], moved); err != nil {
				t.Fatal(err)
			}

			before := names(t, dir)
			begin := Open
			if lost == "checkpoint" {
				begin = Create
			}
			if _, err := begin(dir, testOptions()); !errors.As(err, new(*DamageError)) || !errors.Is(err, os.ErrNotExist) {
				t.Errorf("got %v, want damage", err)
			}
			if after := names(t, dir); !slices.Equal(before, after) {
				t.Errorf("%v is left of %v", after, before)
			}
			if err := os.Rename(moved, found[0]); err != nil {
				t.Fatal(err)
			}
			if g, err = Open(dir, testOptions()); err != nil {
				t.Fatal(err)
			}
			defer closeGroup(t, g)

			p := make([]byte, 4096)
			if err := volume(t, g, "v").ReadAt(p, 0); err != nil || p[0] != 7 {
				t.Errorf("read %d, %v", p[0], err)
			}
		})
	}
}

func names(t *testing.T, dir string) (out []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}
