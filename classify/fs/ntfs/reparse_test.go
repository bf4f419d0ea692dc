package ntfs

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// TestReparsed uses files whose content Windows keeps elsewhere, so that their own stream is sparse
// and reads as zeroes. Each must report its kind.
func TestReparsed(t *testing.T) {
	const size = 32 << 20
	image := fstest.Empty(t, size)
	fstest.Tool(t, "ntfs-3g", "mkntfs", "-Q", "-q", "-F", image)
	dir, unmount := fstest.Mount(t, image, "ntfs")
	want := map[int64]string{184000: ""} // by size

	if err := os.WriteFile(filepath.Join(dir, "plain"), make([]byte, 184000), 0o600); err != nil {
		t.Fatal(err)
	}

	for i, c := range []struct {
		tag uint32
		why string
	}{
		{tagWOF, "compressed by Windows"},
		{tagDedup, "deduplicated by Windows"},
		{tagCloud, "in the cloud"},
		{tagCloud | 0x6000, "in the cloud"},
		{0x80000099, "stored elsewhere by Windows (reparse tag 80000099)"},
	} {
		path, n := filepath.Join(dir, c.why+string(rune('a'+i))), int64(100000+i)
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, n); err != nil {
			t.Fatal(err)
		}

		point := binary.LittleEndian.AppendUint32(nil, c.tag)
		point = append(point, 16, 0, 0, 0) // bytes that follow
		point = append(point, make([]byte, 16)...)
		if err := unix.Setxattr(path, "system.ntfs_reparse_data", point, 0); err != nil {
			t.Fatalf("reparse point %08x: %v", c.tag, err)
		}

		want[n] = c.why
	}

	unmount()
	f, err := Open(fstest.Open(t, image), size)
	if err != nil || f == nil {
		t.Fatal(f, err)
	}

	err = f.Inodes(func(ino *fs.Inode) bool {
		if why, ours := want[ino.Size]; ours && ino.Type == fs.File {
			if ino.Opaque != why {
				t.Errorf("a file of %d bytes is %q, want %q", ino.Size, ino.Opaque, why)
			}
			delete(want, ino.Size)
		}
		return true
	})
	if err != nil || len(want) > 0 {
		t.Errorf("not seen: %v, %v", want, err)
	}
}
