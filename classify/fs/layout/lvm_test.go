package layout

import (
	"os"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// TestLVM finds a file system in a logical volume in two pieces, which LVM's own tools have laid
// out.
func TestLVM(t *testing.T) {
	ext4 := fstest.Empty(t, 36<<20)
	fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-b", "4096", ext4)
	content, err := os.ReadFile(ext4)
	if err != nil {
		t.Fatal(err)
	}

	path, vg := fstest.LVM(t, ext4)
	image, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer image.Close()

	st, err := image.Stat()
	if err != nil {
		t.Fatal(err)
	}

	kinds := map[fs.Region]int64{}
	l, err := Find(fstest.FileView{File: image}, st.Size(), false, func(_, n int64, kind fs.Region) { kinds[kind] += n })
	if err != nil {
		t.Fatal(err)
	}
	if l.Name() != "lvm: ext4" || len(l.Systems) != 1 || l.Systems[0].Label != "lvm "+vg+"/first" {
		t.Fatalf("found %q: %+v", l.Name(), l.Systems)
	}
	if kinds[fs.GroupDesc] < 1<<19 {
		t.Errorf("only %d bytes are taken for LVM's metadata", kinds[fs.GroupDesc])
	}

	checkSame(t, l.Systems[0], content)
}

// checkSame reads a file system through its mapping and compares it with its image.
func checkSame(t *testing.T, s Found, content []byte) {
	t.Helper()
	b := make([]byte, 1000003)
	for off := int64(0); off < int64(len(content)); off += int64(len(b)) {
		clear(b)
		if err := s.on.ReadAt(b, off); err != nil {
			t.Fatal(err)
		}
		want := content[off:min(off+int64(len(b)), int64(len(content)))]
		if string(b[:len(want)]) != string(want) {
			t.Fatalf("the file system reads differently from %d on", off)
		}
	}

	moved := false
	s.OnVolume(0, s.on.size(), func(in, out, n int64) { moved = moved || out-in > 4<<20 })
	if !moved {
		t.Error("the logical volume is in one piece: the test shows less than it should")
	}
}
