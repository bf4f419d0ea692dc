package vfs_test

import (
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

// Reread evicts written data from the page cache without changing the content.
func TestRereadForgets(t *testing.T) {
	dir := t.TempDir()
	names := []string{"log", "other", "not asked for"}
	var files []vfs.File
	for _, name := range names {
		f, err := vfs.OS{}.Create(filepath.Join(dir, name))
		vfs.Must(t, err)
		defer f.Close()
		vfs.Must(t, f.WritevAt([][]byte{make([]byte, 1<<20), []byte(name)}, 0))
		if !vfs.Cached(t, f) {
			t.Skip("what was just written is not cached here")
		}
		files = append(files, f)
	}

	vfs.Must(t, vfs.OS{}.MkdirAll(filepath.Join(dir, "folder")))
	vfs.Must(t, durable.Reread(vfs.FS(vfs.OS{}), dir, func(name string) bool { return name == names[0] || name == names[1] }))

	for i, f := range files {
		if got, want := vfs.Cached(t, f), i == 2; got != want {
			t.Errorf("%s: cached %v, want %v", names[i], got, want)
		}
		p := make([]byte, len(names[i]))
		if _, err := f.ReadAt(p, 1<<20); err != nil || string(p) != names[i] {
			t.Errorf("%s holds %q, %v", names[i], p, err)
		}
	}

	vfs.Must(t, durable.Reread(vfs.FS(vfs.OS{}), filepath.Join(dir, "absent"), func(string) bool { return true }))
}
