package layout

import (
	"os"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/classify/fs"
)

// TestRealMD reads members of Linux-made mirrors with each possible metadata location.
// TestArrayMembers in tests/system writes the testdata when run with -update-arrays.
func TestRealMD(t *testing.T) {
	d, err := zstd.NewReader(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()

	for version, want := range map[string]string{"0.90": "ext4", "1.0": "ext4", "1.1": "md: ext4", "1.2": "md: ext4"} {
		packed, err := os.ReadFile("testdata/md-" + version + ".img.zst")
		if err != nil {
			t.Fatal(err)
		}

		b, err := d.DecodeAll(packed, nil)
		if err != nil {
			t.Fatal(err)
		}

		metadata := false
		l, err := Find(bytesView(b), int64(len(b)), true, func(_, _ int64, kind fs.Region) { metadata = metadata || kind == fs.GroupDesc })
		if err != nil {
			t.Fatal(err)
		}

		if l.Name() != want || len(l.Systems) != 1 {
			t.Errorf("version %s: found %q, want %q", version, l.Name(), want)
			continue
		}

		if metadata != (want != "ext4") {
			t.Errorf("version %s: metadata of the array is reported: %v", version, metadata)
		}
		if names := list(t, l.Systems[0], "folder"); !slices.Equal(names, []string{"file1", "file2", "file3"}) {
			t.Errorf("version %s: the folder lists %q", version, names)
		}
	}
}

// list returns the entries of a directory in the root.
func list(t *testing.T, s Found, dir string) (names []string) {
	t.Helper()
	inodes := map[uint64]*fs.Inode{}
	err := s.Inodes(func(ino *fs.Inode) bool {
		inodes[ino.Number] = ino
		return true
	})
	if err != nil || inodes[s.Root()] == nil {
		t.Fatalf("%d inodes, %v", len(inodes), err)
	}

	var in *fs.Inode
	err = s.ReadDir(inodes[s.Root()], func(name []byte, child uint64) bool {
		if string(name) == dir {
			in = inodes[child]
		}
		return true
	})
	if err != nil || in == nil {
		t.Fatalf("%s is not there: %v", dir, err)
	}
	if err := s.ReadDir(in, func(name []byte, _ uint64) bool { names = append(names, string(name)); return true }); err != nil {
		t.Fatal(err)
	}

	slices.Sort(names)
	return names
}
