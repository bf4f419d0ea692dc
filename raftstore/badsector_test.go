package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable/damagetest"
)

// badSectors is a file system on which one page of a file can be unreadable, until the page is
// overwritten or the file is replaced.
type badSectors struct {
	vfs.FS
	pages sync.Map // *badPage by path
}

type badPage struct {
	off          int64
	read, healed atomic.Bool
}

// installBadSectors replaces the default file system until the test ends. It does not reach the
// files that a node reads with package os; see add.
func installBadSectors(t *testing.T) *badSectors {
	b := &badSectors{FS: vfs.Default}
	vfs.Default = b
	t.Cleanup(func() { vfs.Default = b.FS })
	return b
}

// add makes the page at off unreadable. A file of one page that is only ever replaced as a whole is
// made unreadable for package os too: it becomes a link to this process's memory, where a read of
// address 0 fails with EIO.
func (b *badSectors) add(path string, off int64) error {
	page := &badPage{off: off / damagetest.PageBytes * damagetest.PageBytes}
	b.pages.Store(path, page)
	if info, err := os.Stat(path); err != nil || info.Size() > damagetest.PageBytes || !readWithOS.MatchString(path) {
		return err
	}
	page.read.Store(true)
	return errors.Join(os.Remove(path), os.Symlink("/proc/self/mem", path))
}

var readWithOS = regexp.MustCompile(`/n1/(claims/.*|[^/]*\.json|groups|raft/place|raft/snapshots/.*)$`)

// page returns the bad page of a file, or nil.
func (b *badSectors) page(path string) *badPage {
	v, _ := b.pages.Load(path)
	p, _ := v.(*badPage)
	return p
}

func (b *badSectors) wasRead(path string) bool { return b.page(path).read.Load() }

func (b *badSectors) heal(path string) {
	if p := b.page(path); p != nil {
		p.healed.Store(true)
	}
}

func (b *badSectors) wrap(path string, f vfs.File, err error) (vfs.File, error) {
	if p := b.page(path); err == nil && p != nil && !p.healed.Load() {
		return &badFile{File: f, path: path, page: p}, nil
	}
	return f, err
}

func (b *badSectors) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := b.FS.Open(path, opts...)
	if errors.Is(err, fs.ErrNotExist) { // it was moved away with its directory
		b.heal(path)
	}
	return b.wrap(path, f, err)
}

func (b *badSectors) OpenReadWrite(path string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	if _, err := b.FS.Stat(path); err != nil {
		b.heal(path)
	}
	f, err := b.FS.OpenReadWrite(path, c, opts...)
	return b.wrap(path, f, err)
}

func (b *badSectors) Create(path string, c vfs.DiskWriteCategory) (vfs.File, error) {
	b.heal(path)
	return b.FS.Create(path, c)
}

func (b *badSectors) Rename(from, to string) error {
	b.heal(to)
	return b.FS.Rename(from, to)
}

type badFile struct {
	vfs.File
	path string
	page *badPage
	pos  int64 // of Read
}

func (f *badFile) ReadAt(p []byte, off int64) (int, error) {
	if f.page.healed.Load() || off >= f.page.off+damagetest.PageBytes || off+int64(len(p)) <= f.page.off {
		return f.File.ReadAt(p, off)
	}
	f.page.read.Store(true)
	n, _ := f.File.ReadAt(p[:max(f.page.off-off, 0)], off) // the bad page ends the read in any case
	return n, &fs.PathError{Op: "read", Path: f.path, Err: syscall.EIO}
}

func (f *badFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.pos)
	if f.pos += int64(n); n > 0 {
		return n, nil
	}
	return 0, err
}

// WriteAt fails if the kernel would have to read the bad page to write a part of it.
func (f *badFile) WriteAt(p []byte, off int64) (int, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}

	end := off + int64(len(p))
	switch {
	case f.page.healed.Load() || off >= f.page.off+damagetest.PageBytes || end <= f.page.off:
	case off <= f.page.off && end >= min(f.page.off+damagetest.PageBytes, info.Size()):
		f.page.healed.Store(true)
	default:
		return 0, &fs.PathError{Op: "write", Path: f.path, Err: syscall.EIO}
	}

	return f.File.WriteAt(p, off)
}
