package ntfs

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/classify/fs/fstest"
)

// A directory that has shrunk lists only its remaining files, although its free index blocks may
// still hold other names.
func TestFreeIndexBlocksAreSkipped(t *testing.T) {
	const size, files = 16 << 20, 200
	image := fstest.Empty(t, size)
	fstest.Tool(t, "ntfs-3g", "mkntfs", "-Q", "-q", "-F", "-c", "512", image)

	dir, unmount := fstest.Mount(t, image, "ntfs")
	name := func(i int) string { return fmt.Sprintf("file-with-a-rather-long-name-%03d", i) }
	for i := range files {
		if err := os.WriteFile(filepath.Join(dir, name(i)), make([]byte, 2000), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	for i := 20; i < files-20; i++ {
		if err := os.Remove(filepath.Join(dir, name(i))); err != nil {
			t.Fatal(err)
		}
	}

	unmount()
	f, err := Open(fstest.Open(t, image), size)
	if err != nil || f == nil {
		t.Fatal(f, err)
	}

	root, err := f.Inode(recordRoot)
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	err = f.ReadDir(root, func(name []byte, child uint64) bool {
		if !f.Reserved(child) {
			got = append(got, string(name))
		}
		return true
	})
	if err != nil || len(got) != 40 || root.Partial {
		t.Errorf("listed %d files, partial %t, %v: %q", len(got), root.Partial, err, got)
	}
}

func TestNamesWithSurrogates(t *testing.T) {
	for units, want := range map[string]string{
		"\x3d\xd8\x00\xde": "\U0001f600",
		"\x3d\xd8a\x00":    "\xed\xa0\xbda",
		"\x00\xde\x3d\xd8": "\xed\xb8\x80\xed\xa0\xbd",
	} {
		if got := fileName(append(append(make([]byte, 0x40), 2, 0), units...)); got != want {
			t.Errorf("%q is %q, want %q", units, got, want)
		}
	}
}
