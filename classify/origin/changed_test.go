//weir:race-soak-only
package origin

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/classify/fs/fstest"
)

// changedIn compares two images where the later one has no holes.
func changedIn(t *testing.T, old, new fstest.FileView) (out []ClassedRange) {
	t.Helper()
	a, b := make([]byte, 64<<10), make([]byte, 64<<10)
	for off := int64(0); ; off += int64(len(b)) {
		var err error
		if off, err = new.File.Seek(off, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
			return out
		}
		if err := errors.Join(err, old.ReadAt(a, off), new.ReadAt(b, off)); err != nil {
			t.Fatal(err)
		}
		for _, r := range changedRanges(a, b) {
			r.Off += off
			out = append(out, r)
		}
	}
}

// checkChanged compares the result of ReadChanged with a comparison of all files. It returns the
// bytes that each method read.
func checkChanged(t *testing.T, oldPath, newPath string, size int64) (some, all int64) {
	t.Helper()
	a, b := fstest.Open(t, oldPath), fstest.Open(t, newPath)
	changed, old, new := changedIn(t, a, b), &counted{View: a}, &counted{View: b}
	compare := func(before, after *Tree, err error) (d *Difference, read int64, files int) {
		if err == nil {
			d, err = Compare(t.Context(), before, after, changed)
		}
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(d.Files, func(a, b FileChange) int { return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Change, b.Change)) })
		read, old.bytes, new.bytes = old.bytes+new.bytes, 0, 0
		return d, read, len(after.systems[0].files)
	}

	before, errOld := Read(t.Context(), old, size)
	after, errNew := Read(t.Context(), new, size)
	want, all, files := compare(before, after, errors.Join(errOld, errNew))
	got, some, kept := compare(ReadChanged(t.Context(), Moment{old, size}, Moment{new, size}, changed))
	if len(want.Files) == 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("%d changes and %v elsewhere, want %d and %v", len(got.Files), got.Elsewhere, len(want.Files), want.Elsewhere)
	}
	if kept >= files {
		t.Errorf("all %d inodes were read", files)
	}
	return some, all
}

func copyImage(t *testing.T, path string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	fstest.Tool(t, "coreutils", "cp", "--sparse=always", path, to)
	return to
}

func TestChangedAnswerAsAllFilesDo(t *testing.T) {
	for _, m := range []made{systems[2], systems[4], systems[6]} {
		t.Run(m.name, func(t *testing.T) {
			must := func(errs ...error) {
				t.Helper()
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			}

			path := m.image(t)
			dir, unmount := fstest.Mount(t, path, m.kind)
			for i := range 1200 {
				name := fmt.Sprintf("%s/%d/sub/%d", dir, i/300, i%300)
				must(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, bytes.Repeat([]byte("x"), 5000), 0o600))
			}

			unmount()
			first := copyImage(t, path)
			dir, unmount = fstest.Mount(t, path, m.kind)
			must(os.Rename(dir+"/1/sub/1", dir+"/2/moved"), os.Rename(dir+"/2/sub", dir+"/1/other"), os.Truncate(dir+"/3/sub/9", 10),
				os.Link(dir+"/3/sub/2", dir+"/link"), os.WriteFile(dir+"/1/new", bytes.Repeat([]byte("y"), 90000), 0o600), os.RemoveAll(dir+"/0"))

			if m.kind != "ntfs" { // the changes are in the journal only
				fstest.Tool(t, "coreutils", "sync", "-f", dir)
				checkChanged(t, first, copyImage(t, path), m.size)
			}

			unmount()
			checkChanged(t, first, path, m.size)

			// Content changes before its inode does, and so do blocks that are still listed as
			// free.
			second := copyImage(t, path)
			all, err := Read(t.Context(), fstest.Open(t, path), m.size)
			must(err)
			image, err := os.OpenFile(path, os.O_WRONLY, 0)
			must(err)

			for _, off := range []int64{all.Runs(all.File("/3/sub/77"))[0].Off, m.size - 2<<20} {
				_, err = image.WriteAt([]byte("changed"), off)
				must(err)
			}

			must(image.Close())
			checkChanged(t, second, path, m.size)
		})
	}
}
