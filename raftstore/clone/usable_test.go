package clone

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
)

// The reasons for which Create would refuse a file are reported in advance, without changing the
// file.
func TestUsable(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, vfs.OS{}, filepath.Join(dir, "clones"), newPins(), newMemory(6, size))
	defer mustClose(t, s)

	file := func(name string, content string, length int64) string {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, []byte(content), 0o600), os.Truncate(path, length)); err != nil {
			t.Fatal(err)
		}
		return path
	}

	locked := file("locked", "", 0)
	other, err := vfs.OS{}.Claim(locked)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	for _, tc := range []struct {
		name, place string
		size        int64
		usable      bool
	}{
		{"new", filepath.Join(dir, "new"), size, true},
		{"no directory", filepath.Join(dir, "none", "new"), size, false},
		{"empty", file("empty", "", 0), size, true},
		{"hole", file("hole", "", size), size, true},
		{"larger hole", file("larger", "", 2*size), size, false},
		{"hole, size not known", file("unknown", "", 2*size), 0, true},
		{"content", file("content", "somebody's", 10), size, false},
		{"content, size not known", file("content", "somebody's", 10), 0, false},
		{"in use", locked, size, false},
		{"folder", dir, size, false},
	} {
		if err := s.Usable(Volume{Place: tc.place, Size: tc.size}); tc.usable != (err == nil) {
			t.Errorf("%s: %v", tc.name, err)
		}
	}

	if _, err := os.Stat(filepath.Join(dir, "new")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the attempt has left something: %v", err)
	}
	if b, err := os.ReadFile(filepath.Join(dir, "content")); err != nil || string(b) != "somebody's" {
		t.Errorf("content became %q, %v", b, err)
	}
}
