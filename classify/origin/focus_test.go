package origin

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/target"
)

var manyFiles = flag.Int("files", 8000, "files on the file systems of TestRangeAmongManyFiles")

// sameParts compares the first parts of a range with the tree of all files.
func sameParts(t *testing.T, got, all *Tree, r target.Range, first int) {
	t.Helper()
	for off, stop := r.Off, r.Off+r.Len; off < stop && first > 0; first-- {
		g, gotEnd := got.At(off)
		w, end := all.At(off)
		if min(gotEnd, stop) != min(end, stop) || g.Kind != w.Kind || g.Off != w.Off || (g.File == nil) != (w.File == nil) {
			t.Fatalf("of %+v, at %d: %+v up to %d, want %+v up to %d", r, off, g, gotEnd, w, end)
		}
		if g.File != nil && g.File.Path() != w.File.Path() && !slices.Contains(w.File.Paths(), g.File.Path()) {
			t.Fatalf("at %d lies %s, want %s", off, g.File.Path(), w.File.Path())
		}
		off = end
	}
}

func TestRangesAnswerAsAllFilesDo(t *testing.T) {
	for _, m := range []made{systems[2], systems[4], systems[6]} {
		t.Run(m.name, func(t *testing.T) {
			path := m.image(t)
			dir, unmount := fstest.Mount(t, path, m.kind)
			fstest.Populate(t, dir, 5)
			unmount()

			view, rnd := fstest.Open(t, path), rand.New(rand.NewPCG(1, 2))
			all, err := Read(t.Context(), view, m.size)
			if err != nil {
				t.Fatal(err)
			}

			ranges := []target.Range{{Len: m.size}, {Len: 512}, {Off: m.size - 8192, Len: 4096}}
			for range 8 {
				ranges = append(ranges, all.records[rnd.IntN(len(all.records))].record,
					target.Range{Off: all.owned[rnd.IntN(len(all.owned))].off, Len: 512 << rnd.IntN(10)})
			}

			for _, r := range ranges {
				got, err := ReadRanges(t.Context(), view, m.size, []target.Range{r}, 40)
				if err != nil {
					t.Fatal(err)
				}
				sameParts(t, got, all, r, 40)
			}
		})
	}
}

// A query for 4 KiB reads only the nearby inodes and the region map, which has its own limit.
func TestRangeAmongManyFiles(t *testing.T) {
	for _, m := range []made{
		{"ext4", "ext4", 64 << 30, []string{"mkfs.ext4", "-q", "-F", "-O", "^has_journal"}, "e2fsprogs"},
		{"xfs", "xfs", 64 << 30, []string{"mkfs.xfs", "-q", "-f"}, "xfsprogs"},
	} {
		t.Run(m.name, func(t *testing.T) {
			path := m.image(t)
			dir, unmount := fstest.Mount(t, path, m.kind)
			asked := ""
			for i := range *manyFiles {
				name, content := fmt.Sprintf("/%d/%d/%d", 40*i / *manyFiles, i/100, i), []byte(nil)
				if i == *manyFiles*3/4 {
					asked, content = name, make([]byte, 4096)
				}
				if err := os.MkdirAll(filepath.Dir(dir+name), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(dir+name, content, 0o600); err != nil {
					t.Fatal(err)
				}
			}

			unmount()
			view := &counted{View: fstest.Open(t, path)}
			cost := view.cost(t)
			_, regions := cost(ReadRanges(t.Context(), view, m.size, nil, 0))
			all, whole := cost(Read(t.Context(), view, m.size))
			r := target.Range{Off: all.Runs(all.File(asked))[0].Off, Len: 4096}
			got, near := cost(ReadRanges(t.Context(), view, m.size, []target.Range{r}, 0))
			sameParts(t, got, all, r, 1)

			files, err := OpenFiles(t.Context(), view, m.size)
			if err == nil {
				_, err = files.Find(t.Context(), asked)
			}

			_, byPath := cost(nil, err)
			t.Logf("%d files; KiB read: by path %d, regions %d, with a range %d, with all files %d", *manyFiles, byPath>>10, regions>>10, near>>10, whole>>10)
			if kept := len(got.systems[0].files); kept != 4 || 3*(near-regions) > whole-regions {
				t.Errorf("%d inodes are kept, want a file and three directories, for a third of the reading at most", kept)
			}

			_, free := cost(ReadRanges(t.Context(), view, m.size, []target.Range{{Off: m.size - 1<<20, Len: 4096}}, 0))
			before := copyImage(t, path)
			dir, unmount = fstest.Mount(t, path, m.kind)
			if err := os.WriteFile(dir+asked, []byte("changed"), 0o600); err != nil {
				t.Fatal(err)
			}

			unmount()
			diff, both := checkChanged(t, before, path, m.size)
			t.Logf("KiB read: for a free block %d; for one changed file %d, with all files twice %d", free>>10, diff>>10, both>>10)

			if 4*(free-regions) > whole-regions || 2*(diff-regions-byPath) > both-2*regions {
				t.Error("a free block or a changed file takes too much reading")
			}
		})
	}
}

// NTFS records are not stored near their blocks, so records are read up to the owner's. None is
// read for a free block.
func TestRangeOnNTFS(t *testing.T) {
	m := systems[6]
	path := m.image(t)
	dir, unmount := fstest.Mount(t, path, m.kind)
	for i := range 3000 {
		var content []byte
		if i == 100 {
			content = make([]byte, 8192)
		}
		name := fmt.Sprintf("%s/%d/%d", dir, i/100, i)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}

	unmount()
	view := &counted{View: fstest.Open(t, path)}
	cost := view.cost(t)
	_, regions := cost(ReadRanges(t.Context(), view, m.size, nil, 0))
	all, whole := cost(Read(t.Context(), view, m.size))
	for what, off := range map[string]int64{"an early file": all.Runs(all.File("/1/100"))[0].Off, "a free block": m.size - 1<<20} {
		r := target.Range{Off: off, Len: 4096}
		got, read := cost(ReadRanges(t.Context(), view, m.size, []target.Range{r}, 0))
		sameParts(t, got, all, r, 1)
		t.Logf("%s: %d KiB read, for the regions %d, for all files %d", what, read>>10, regions>>10, whole>>10)
		if 2*(read-regions) > whole-regions {
			t.Errorf("%s takes too much reading", what)
		}
	}
}

// cost returns a function that passes a tree through, adding the bytes read since its last call.
func (view *counted) cost(t *testing.T) func(*Tree, error) (*Tree, int64) {
	return func(tree *Tree, err error) (_ *Tree, bytes int64) {
		if err != nil {
			t.Fatal(err)
		}
		bytes, view.bytes = view.bytes, 0
		return tree, bytes
	}
}
