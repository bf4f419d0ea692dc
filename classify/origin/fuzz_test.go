package origin

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// damaged is an image with bytes of its structures changed.
type damaged struct {
	memView
	spans []target.Range // of structures
	total int64
}

// A patch has a four-byte offset into the structures, and two bytes to store there.
const patchBytes = 6

func (d *damaged) patched(patches []byte) memView {
	out := append(memView(nil), d.memView...)
	for ; len(patches) >= patchBytes; patches = patches[patchBytes:] {
		at := int64(binary.LittleEndian.Uint32(patches)) % d.total
		for _, s := range d.spans {
			if at < s.Len {
				out[s.Off+at] = patches[4]
				if at+1 < s.Len {
					out[s.Off+at+1] = patches[5]
				}
				break
			}
			at -= s.Len
		}
	}

	return out
}

// FuzzRead damages the structures of real file systems: Read must not panic, fail or loop.
func FuzzRead(f *testing.F) {
	var images []*damaged
	for _, m := range []made{
		{"", "ext4", 4 << 20, []string{"mkfs.ext4", "-q", "-F", "-b", "1024", "-O", "inline_data", "-I", "256"}, "e2fsprogs"},
		{"", "ext4", 4 << 20, []string{"mkfs.ext3", "-q", "-F", "-b", "1024"}, "e2fsprogs"},
		{"", "ntfs", 2 << 20, []string{"mkntfs", "-Q", "-q", "-F"}, "ntfs-3g"},
	} {
		path := m.image(f)
		if m.kind == "ext4" {
			script := path + ".cmd"
			if err := os.WriteFile(script, []byte("mkdir a\nmkdir a/b\nwrite "+path+".cmd a/b/c\nsymlink x /a/b\n"), 0o600); err != nil {
				f.Fatal(err)
			}
			fstest.Tool(f, "e2fsprogs", "debugfs", "-w", "-f", script, path)
		}

		b, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}

		d := &damaged{memView: b}
		found, err := layout.Find(d.memView, int64(len(b)), false, nil)
		if err != nil || len(found.Systems) != 1 {
			f.Fatalf("%v, %v", found, err)
		}

		err = found.Systems[0].Regions(fs.NewReadBudget(1000), func(off, n int64, kind fs.Region) {
			if kind.IsMetadata() {
				d.spans = append(d.spans, target.Range{Off: off, Len: n})
				d.total += n
			}
		})
		if err != nil {
			f.Fatal(err)
		}

		images = append(images, d)
	}

	f.Add(byte(0), []byte{0x38, 4, 0, 0, 1, 1})
	f.Add(byte(1), []byte{0x20, 4, 0, 0, 255, 255, 1, 2, 3, 4, 5, 6})
	f.Add(byte(2), []byte{0x30, 0, 0, 0, 1, 1})

	f.Fuzz(func(t *testing.T, which byte, patches []byte) {
		view := images[int(which)%len(images)].patched(patches)
		checkUnused(t, view)
		checkWalk(t, view)

		tree, err := Read(context.Background(), view, int64(len(view)))
		if err != nil {
			t.Fatal(err)
		}

		tree.SplitByOrigin(0, int64(len(view)), func(o Origin, _, n int64) {
			if n <= 0 {
				t.Fatalf("%d bytes of %+v", n, o)
			}
			if o.File != nil {
				_ = o.File.Path()
			}
		})

		for _, o := range tree.owned[:min(len(tree.owned), 8)] {
			if _, err := ReadRanges(context.Background(), view, int64(len(view)), []target.Range{{Off: o.off, Len: 512}}, 2); err != nil {
				t.Fatal(err)
			}
		}

		at := Moment{view, int64(len(view))}
		before, after, err := ReadChanged(t.Context(), at, at, []ClassedRange{{Len: at.Size}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Compare(context.Background(), before, after, nil); err != nil {
			t.Fatal(err)
		}
	})
}

// checkUnused checks that the ranges which an import would discard lie within the volume.
func checkUnused(t *testing.T, view memView) {
	found, err := layout.Find(view, int64(len(view)), false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range found.Systems {
		unused, _, err := s.Unused(t.Context())
		if outside := unused.Without(ranges.Set{{Len: int64(len(view))}}); err != nil || len(outside) > 0 {
			t.Fatalf("unused beyond the volume: %v, %v", outside, err)
		}
	}
}

// reader is a Visitor that reads the metadata and the first byte of each file.
type reader struct{}

func (reader) Skip(string, error) {}

func (reader) Visit(name string, file *FileAt) error {
	if !filepath.IsLocal(name) {
		return fmt.Errorf("%q leads outside the tree", name)
	}
	if _, err := file.Xattrs(); err != nil || file.Inode.Type == fs.Dir {
		return err
	}

	if file.Inode.Type == fs.Symlink {
		_, err := file.Readlink()
		return err
	}

	c, err := file.Content()
	if err != nil || len(c.DataRanges()) == 0 {
		return err
	}
	return c.ReadAt(make([]byte, 1), c.DataRanges()[0].Off)
}

// checkWalk requires that damage makes Walk skip files, and never fail.
func checkWalk(t *testing.T, view memView) {
	files, err := OpenFiles(t.Context(), view, int64(len(view)))
	if err != nil {
		t.Fatal(err)
	}

	files.IgnoreJournal = true
	root, err := files.Find(t.Context(), "/")
	if root != nil {
		err = files.Walk(t.Context(), root, reader{})
	}
	if err != nil {
		t.Fatal(err)
	}
}
