package origin

import (
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// withFiles makes an ext4 file system with the files, and returns its image.
func withFiles(t *testing.T, size int64, label, uuid string, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		p := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(p, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	image := fstest.Empty(t, size)
	fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-L", label, "-U", uuid, "-d", dir, image)
	return image
}

// partitioned puts images behind an MBR partition table.
func partitioned(t *testing.T, images ...string) (fs.View, int64) {
	t.Helper()
	const start, size = 1 << 20, 32 << 20
	disk := fstest.Empty(t, start+int64(len(images))*size)
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	table := make([]byte, 512)
	table[510], table[511] = 0x55, 0xaa

	for i, image := range images {
		off := int64(start + i*size)
		e := table[446+16*i:]
		e[4] = 0x83
		binary.LittleEndian.PutUint32(e[8:], uint32(off/512))
		binary.LittleEndian.PutUint32(e[12:], size/512)

		content, err := os.Open(image)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(io.NewOffsetWriter(f, off), content); err != nil {
			t.Fatal(err)
		}

		content.Close()
	}

	if _, err := f.WriteAt(table, 0); err != nil {
		t.Fatal(err)
	}
	return fstest.Open(t, disk), start + int64(len(images))*size
}

func listed(t *testing.T, files *Files, dir string) map[string]string {
	t.Helper()
	l, err := files.List(t.Context(), dir)
	if l == nil || err != nil {
		t.Fatalf("%s does not exist: %v", dir, err)
	}

	out := map[string]string{}
	for _, e := range l.Entries {
		out[e.Name] = e.Path
		if f, err := files.Find(t.Context(), e.Path); err != nil || f == nil || f.Inode.Number != e.Inode.Number {
			t.Errorf("%s is %+v by its path, %v", e.Path, f, err)
		}
	}

	return out
}

// pathOf resolves a path with both Files and Tree, and returns "" if it does not exist.
func pathOf(t *testing.T, files *Files, tree *Tree, p string) string {
	t.Helper()
	f, err := files.Find(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}

	one, other := "", ""
	if f != nil {
		one = f.Path
	}
	if f := tree.File(p); f != nil {
		other = f.Path()
	}
	if one != other {
		t.Errorf("%s is %q for one that walks and %q in the tree", p, one, other)
	}
	return one
}

const uuidOfRoot, uuidOfHome, uuidOfData = "11111111-2222-3333-4444-555555555555", "aaaaaaaa-2222-3333-4444-555555555555", "bbbbbbbb-2222-3333-4444-555555555555"

// TestPathsOfTheMachine checks that files have the same paths as on the machine, on a disk with one
// partition and on one whose fstab mounts several. Paths that start with the partition's number
// work too.
func TestPathsOfTheMachine(t *testing.T) {
	const size = 32 << 20
	alone, tree := ofPartitions(t, withFiles(t, size, "", uuidOfRoot, map[string]string{"etc/hostname": "web"}))
	if l := listed(t, alone, "/"); l["etc"] != "/etc" {
		t.Errorf("one partition: %v", l)
	}

	for _, p := range []string{"/etc/hostname", "partition 1:/etc/hostname"} {
		if got := pathOf(t, alone, tree, p); got != "/etc/hostname" {
			t.Errorf("%s is %q", p, got)
		}
	}

	table := "# <file system> <mount point>\nUUID=" + uuidOfRoot + " / ext4 defaults 0 1\n" +
		"LABEL=people /home ext4 defaults 0 2\n/dev/sdb1 /elsewhere ext4 defaults 0 2\n/dev/disk/by-uuid/" + uuidOfData + " /srv/my\\040data ext4 defaults 0 2\n"
	several, tree := ofPartitions(t,
		withFiles(t, size, "", "cccccccc-2222-3333-4444-555555555555", map[string]string{"spare": ""}),
		withFiles(t, size, "", uuidOfRoot, map[string]string{
			"etc/fstab":          table,
			"home/hidden":        "",
			"srv/my data/hidden": "",
		}),
		withFiles(t, size, "people", uuidOfHome, map[string]string{"alice/notes": "x"}),
		withFiles(t, size, "", uuidOfData, map[string]string{"db/1": "x"}))

	top := listed(t, several, "/")
	if top["etc"] != "/etc" || top["home"] != "/home" || top["partition 1"] != "partition 1:/" || top["partition 2"] != "" {
		t.Errorf("root: %v", top)
	}
	if l := listed(t, several, "/home"); l["alice"] != "/home/alice" || l["hidden"] != "" {
		t.Errorf("/home: %v", l)
	}

	for p, want := range map[string]string{
		"/home/alice/notes":        "/home/alice/notes",
		"partition 3:/alice/notes": "/home/alice/notes",
		"/srv/my data/db/1":        "/srv/my data/db/1",
		"partition 1:/spare":       "partition 1:/spare",
		"/home":                    "/home",
		"/homeless":                "",
		"/spare":                   "",
	} {
		if got := pathOf(t, several, tree, p); got != want {
			t.Errorf("%s is %q, want %q", p, got, want)
		}
	}
}

func ofPartitions(t *testing.T, images ...string) (*Files, *Tree) {
	t.Helper()
	view, size := partitioned(t, images...)
	files, err := OpenFiles(t.Context(), view, size)
	if err != nil {
		t.Fatal(err)
	}
	tree, err := Read(t.Context(), view, size)
	if err != nil {
		t.Fatal(err)
	}
	return files, tree
}
