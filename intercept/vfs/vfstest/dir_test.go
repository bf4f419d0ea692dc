package vfstest

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

func createAll(t *testing.T, fsys vfs.FS, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, name)
		must(t, durable.On(fsys).MkdirAll(filepath.Dir(path)))
		must(t, durable.On(fsys).Create(path, []byte(name)))
	}
}

func listing(t *testing.T, fsys vfs.FS, dir string) string {
	t.Helper()
	names, err := fsys.List(dir)
	must(t, err)
	slices.Sort(names)
	return strings.Join(names, " ")
}

func TestDirectories(t *testing.T) {
	each(t, func(t *testing.T, fsys vfs.FS, dir string) {
		createAll(t, fsys, dir, "a/x", "a/deep/er/y", "ab/z")
		if err := fsys.Remove(dir + "/a"); !errors.Is(err, syscall.ENOTEMPTY) {
			t.Errorf("removing a directory with entries: %v", err)
		}
		if _, err := fsys.List(dir + "/a/x"); !errors.Is(err, syscall.ENOTDIR) {
			t.Errorf("listing a file: %v", err)
		}
		if err := fsys.Rename(dir+"/a", dir+"/ab"); !errors.Is(err, fs.ErrExist) {
			t.Errorf("renaming onto a directory: %v", err)
		}

		must(t, fsys.Rename(dir+"/a", dir+"/b"))
		if got := listing(t, fsys, dir) + ", " + listing(t, fsys, dir+"/b"); got != "ab b, deep x" {
			t.Errorf("after renaming: %s", got)
		}

		must(t, fsys.Link(dir+"/ab/z", dir+"/b/link"))
		must(t, fsys.MkdirAll(dir+"/b/empty"))

		for name, want := range map[string]fs.FileMode{
			"x":     0,
			"link":  fs.ModeSymlink,
			"deep":  fs.ModeDir,
			"empty": fs.ModeDir,
		} {
			if st, err := fsys.Stat(dir + "/b/" + name); err != nil || st.Mode().Type() != want {
				t.Errorf("%s: %v, %v", name, st, err)
			}
		}

		must(t, vfs.RemoveAll(fsys, dir+"/b"))
		must(t, vfs.RemoveAll(fsys, dir+"/missing"))
		if got := listing(t, fsys, dir) + ", " + listing(t, fsys, dir+"/ab"); got != "ab, z" {
			t.Errorf("after removing: %s", got)
		}
	})
}

// A loss of power leaves a swap of directories at one of its steps, and undoes none that was
// synced.
func TestDirectorySwapAndPowerLoss(t *testing.T) {
	m := NewMem(1)
	createAll(t, m, "/d", "group/old1", "group/old2", "filled/new")
	must(t, m.Rename("/d/group", "/d/aside"))
	must(t, m.Rename("/d/filled", "/d/group"))

	outcomes := func() (seen []string) {
		for range 64 {
			after := m.IfPowerLost()
			seen = append(seen, listing(t, after, "/d")+": "+listing(t, after, "/d/group"))
		}
		slices.Sort(seen)
		return slices.Compact(seen)
	}

	if got, want := outcomes(), []string{"aside filled: ", "aside group: new", "filled group: old1 old2"}; !slices.Equal(got, want) {
		t.Errorf("before the sync: %q, want %q", got, want)
	}

	must(t, m.SyncDir("/d"))
	if got, want := outcomes(), []string{"aside group: new"}; !slices.Equal(got, want) {
		t.Errorf("after the sync: %q, want %q", got, want)
	}
}
