package origin

import (
	"crypto/sha256"
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/classify/fs/layout"
)

// TestContentAgainstKernel reads files as the kernel (NTFS: ntfs-3g) wrote them, and lists their
// directories.
//
//weir:extra
func TestContentAgainstKernel(t *testing.T) {
	for _, m := range systems {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			image := m.image(t)
			dir, unmount := fstest.Mount(t, image, m.kind)
			fstest.Populate(t, dir, 7)
			want := fstest.Walk(t, dir)
			unmount()

			view := fstest.Open(t, image)
			files, err := OpenFiles(t.Context(), view, m.size)
			if err != nil {
				t.Fatal(err)
			}

			checkLists(t, files, want)
			left := 30
			for p, e := range want {
				if e.Mode.IsRegular() && (left > 0 || e.Size > 100_000) {
					left--
					checkReads(t, files, p, e)
				}
			}

			if other, err := files.Find(t.Context(), "/BIG"); err != nil || (other != nil) != (m.kind == "ntfs") {
				t.Errorf("a name in another case finds %+v, %v", other, err)
			}
		})
	}
}

// checkLists compares the entries of every directory.
func checkLists(t *testing.T, files *Files, want map[string]fstest.Entry) {
	t.Helper()
	in := map[string]int{}
	for p := range want {
		if p != "/" {
			in[path.Dir(p)]++
		}
	}

	for dir, n := range in {
		got, err := files.List(t.Context(), dir)
		if got == nil || err != nil {
			t.Fatal(dir, err)
		}

		found := 0
		for _, e := range got.Entries {
			if w, there := want[e.Path]; there && (e.Inode.Type == fs.Dir) == w.Mode.IsDir() {
				found++
			} else if dir != "/" {
				t.Errorf("%s lists %s, which is not there", dir, e.Path)
			}
		}

		if got.Partial || found != n {
			t.Errorf("%s lists %d of %d entries", dir, found, n)
		}
	}

	if l, err := files.List(t.Context(), "/no/such"); l != nil || err != nil {
		t.Errorf("a directory that is not there is listed, %v", err)
	}
}

func checkReads(t *testing.T, files *Files, p string, e fstest.Entry) {
	t.Helper()
	f, err := files.Find(t.Context(), p)
	if f == nil || err != nil {
		t.Errorf("%s is not found, %v", p, err)
		return
	}

	c, err := f.Content()
	if err != nil {
		t.Errorf("%s: %v", p, err)
		return
	}

	b := make([]byte, c.Size())
	const step = 7 * 4096 // not a divisor of most things
	for off := 0; off < len(b); off += step {
		if err := c.ReadAt(b[off:min(off+step, len(b))], int64(off)); err != nil {
			t.Fatal(err)
		}
	}

	if sha256.Sum256(b) != e.Sum {
		t.Errorf("%s: %d bytes are not what was written", p, len(b))
	}
	if c.ReadAt(make([]byte, 1), c.Size()) == nil {
		t.Errorf("%s: a byte behind its end is read", p)
	}
}

// Content refuses a file whose blocks may not be its true content.
func TestUnreadable(t *testing.T) {
	for _, c := range []struct {
		ino  fs.Inode
		cut  string
		says string
	}{
		{fs.Inode{Type: fs.Dir}, "", "directory"},
		{fs.Inode{Type: fs.File, Opaque: "encrypted"}, "", "encrypted"},
		{fs.Inode{Type: fs.File, Partial: true}, "", "damaged"},
		{fs.Inode{Type: fs.File}, "its journal is on another device", "on another device"},
	} {
		f := &FileAt{Inode: &c.ino, on: layout.Found{Replayed: fs.Replay{Cut: c.cut}}}
		if _, err := f.Content(); !errors.Is(err, ErrUnreadable) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%+v: %v, want %q", c.ino, err, c.says)
		}
	}
}

// Unwritten ranges read as zeroes, regardless of the data on disk.
func TestUnwrittenEnd(t *testing.T) {
	c := &Content{
		ino:  &fs.Inode{Size: 10, Unwritten: 4},
		view: ones{},
		runs: []fs.Run{{File: 0, Off: 100, Len: 4}, {File: 5, Off: 200, Len: 5}},
	}
	b := make([]byte, 10)
	if err := c.ReadAt(b, 0); err != nil || string(b) != "\x01\x01\x01\x01\x00\x01\x00\x00\x00\x00" {
		t.Errorf("%v %v", b, err)
	}
}

// ones is a View of ones.
type ones struct{}

func (ones) ReadAt(p []byte, _ int64) error {
	for i := range p {
		p[i] = 1
	}
	return nil
}
