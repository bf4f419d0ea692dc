package durable

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/durable"
	"golang.org/x/sys/unix"
)

// Reread syncs the selected files in dir and evicts them from the page cache, so that later reads see what is really on
// the disk. See Reread in package intercept/durable for the reason.
func Reread(fsys vfs.FS, dir string, which func(name string) bool) error {
	return durable.Reread(files{fsys}, dir, which)
}

// Drop evicts the clean pages of f from the page cache.
func Drop(f vfs.File) { file{f}.Drop(0, 0) }

// files adapts a vfs.FS to the interfaces of package intercept/durable.
type files struct{ vfs.FS }

var (
	_ durable.FS[file]     = files{}
	_ durable.Folder[file] = files{}
)

// Create opens a file, creating it if it does not exist.
func (f files) Create(name string) (file, error) {
	made, err := f.FS.OpenReadWrite(name, Category)
	return file{made}, err
}

// Open opens a file for reading and writing.
func (f files) Open(name string) (file, error) { return f.Create(name) }

// SyncDir makes the names in dir durable.
func (f files) SyncDir(dir string) error { return SyncDir(f.FS, dir) }

type file struct{ vfs.File }

// Datasync makes content and length durable.
func (f file) Datasync() error { return f.SyncData() }

// Drop evicts the file's clean pages from the page cache. A file without a descriptor is a test double, which may
// simulate a cache.
func (f file) Drop(off, n int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), off, n, unix.FADV_DONTNEED) // only a hint
	} else if c, ok := f.File.(interface{ Drop(off, n int64) }); ok {
		c.Drop(off, n)
	}
}
