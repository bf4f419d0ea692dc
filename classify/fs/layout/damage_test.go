package layout

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantTrimmed(t *testing.T, path string) {
	t.Helper()
	if unused, doubt := unusedOf(t, path); len(unused) == 0 || doubt != "" {
		t.Fatalf("a sound file system: %d ranges, doubt %q", len(unused), doubt)
	}
}

// A compressed file has fewer clusters than its size implies, which is not damage.
func TestCompressedFileIsNoDamage(t *testing.T) {
	m := ntfsMaker
	m.mkfs += " -C"
	path, file := m.image(t), filepath.Join(t.TempDir(), "text")
	must(t, os.WriteFile(file, bytes.Repeat([]byte("weir "), 200_000), 0o600))
	fstest.Tool(t, m.debian, "ntfscp", path, file, "text")
	if ino := inodeSized(t, path, 1_000_000); ino.Opaque != "compressed" {
		t.Fatalf("not compressed: %+v", ino)
	}
	wantTrimmed(t, path)
}

// inodeSized returns the last inode with the given size.
func inodeSized(t *testing.T, path string, size int64) (found *fs.Inode) {
	t.Helper()
	must(t, onlySystem(t, path).Inodes(func(ino *fs.Inode) bool {
		if ino.Size == size {
			found = ino
		}
		return true
	}))
	if found == nil {
		t.Fatalf("no inode of %d bytes", size)
	}
	return found
}
