package durable

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/durable"
	"golang.org/x/sys/unix"
)

// Reread has what is read of dir come from its disk; see the module's package durable.
func Reread(fsys vfs.FS, dir string, which func(name string) bool) error {
	return durable.Reread(files{fsys}, dir, which)
}

// Drop forgets the cached pages of f that are on the disk.
func Drop(f vfs.File) { file{f}.Drop(0, 0) }

// files is a file system of the store as the module's functions for durable files use it.
type files struct{ vfs.FS }

var (
	_ durable.FS[file]     = files{}
	_ durable.Folder[file] = files{}
)

// Create makes a file that is not there, and opens one that is.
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

// Drop forgets the file's cached pages. A file without a descriptor is one of a test, which may have some too.
func (f file) Drop(off, n int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), off, n, unix.FADV_DONTNEED) // advice
	} else if c, ok := f.File.(interface{ Drop(off, n int64) }); ok {
		c.Drop(off, n)
	}
}
