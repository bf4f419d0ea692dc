package durabletest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	disk "github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// Disk is a file system of the store on a simulated disk with a page cache, which keeps what a
// failed sync did not write.
type Disk struct {
	Mem *vfstest.Mem

	// Syncing, if set, is called before each sync of a file. Mem.IfSyncFailed then says what is
	// left if that sync fails and the process ends. The sync itself is done: a database ends its
	// process, and so a test, when it cannot write.
	Syncing func(name string)
}

var _ vfs.FS = (*Disk)(nil)

// name is how Mem knows a file.
func name(path string) string { return filepath.Join("/", path) }

func opened(d *Disk, path string, f disk.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &file{File: f, d: d, name: name(path)}, nil
}

// Create implements vfs.FS.
func (d *Disk) Create(path string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.Mem.Create(name(path))
	if errors.Is(err, fs.ErrExist) {
		if f, err = d.Mem.Open(name(path)); err == nil {
			err = f.Truncate(0)
		}
	}
	return opened(d, path, f, err)
}

// Link implements vfs.FS.
func (d *Disk) Link(from, to string) error { return d.Mem.Link(name(from), name(to)) }

// Open implements vfs.FS.
func (d *Disk) Open(path string, _ ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.Mem.Open(name(path))
	return opened(d, path, f, err)
}

// OpenReadWrite implements vfs.FS.
func (d *Disk) OpenReadWrite(path string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.Mem.Open(name(path))
	if errors.Is(err, fs.ErrNotExist) {
		f, err = d.Mem.Create(name(path))
	}
	return opened(d, path, f, err)
}

// OpenDir implements vfs.FS.
func (d *Disk) OpenDir(path string) (vfs.File, error) {
	return &file{d: d, name: name(path)}, nil
}

// Remove implements vfs.FS.
func (d *Disk) Remove(path string) error { return d.Mem.Remove(name(path)) }

// RemoveAll implements vfs.FS.
func (d *Disk) RemoveAll(path string) error {
	names, err := d.Mem.List(name(path))
	for _, n := range names {
		err = errors.Join(err, d.RemoveAll(filepath.Join(path, n)))
	}
	if removed := d.Mem.Remove(name(path)); !errors.Is(removed, fs.ErrNotExist) {
		err = errors.Join(err, removed)
	}
	return err
}

// Rename implements vfs.FS, for files.
func (d *Disk) Rename(from, to string) error { return d.Mem.Rename(name(from), name(to)) }

// ReuseForWrite implements vfs.FS.
func (d *Disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Rename(from, to); err != nil {
		return nil, err
	}
	return d.OpenReadWrite(to, c)
}

// MkdirAll implements vfs.FS. A folder is there when a file is.
func (d *Disk) MkdirAll(string, os.FileMode) error { return nil }

// Lock implements vfs.FS.
func (d *Disk) Lock(path string) (io.Closer, error) { return d.Mem.Lock(name(path)) }

// List implements vfs.FS.
func (d *Disk) List(dir string) ([]string, error) { return d.Mem.List(name(dir)) }

// Stat implements vfs.FS.
func (d *Disk) Stat(path string) (vfs.FileInfo, error) {
	f, err := d.Mem.Open(name(path))
	if err == nil {
		size, err := f.Size()
		return info{name: filepath.Base(path), size: size}, err
	}
	if inside, listed := d.Mem.List(name(path)); listed == nil && len(inside) > 0 {
		return info{name: filepath.Base(path), folder: true}, nil
	}
	return nil, err
}

// PathBase implements vfs.FS.
func (*Disk) PathBase(path string) string { return filepath.Base(path) }

// PathJoin implements vfs.FS.
func (*Disk) PathJoin(elem ...string) string { return filepath.Join(elem...) }

// PathDir implements vfs.FS.
func (*Disk) PathDir(path string) string { return filepath.Dir(path) }

// GetDiskUsage implements vfs.FS.
func (*Disk) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, vfs.ErrUnsupported }

// Unwrap implements vfs.FS.
func (*Disk) Unwrap() vfs.FS { return nil }

// file is an open file, or a folder if it has no File.
type file struct {
	disk.File
	d    *Disk
	name string

	mu sync.Mutex
	at int64 // offset of the next Read or Write
}

var _ vfs.File = (*file)(nil)

func (f *file) Read(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.ReadAt(p, f.at)
	f.at += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *file) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, err := f.WriteAt(p, f.at)
	f.at += int64(n)
	return n, err
}

func (f *file) Close() error {
	if f.File == nil {
		return nil
	}
	return f.File.Close()
}

// Preallocate takes no space: there is enough.
func (f *file) Preallocate(int64, int64) error { return nil }

func (f *file) Stat() (vfs.FileInfo, error) { return f.d.Stat(f.name) }

func (f *file) Sync() error {
	if f.File == nil {
		return f.d.Mem.SyncDir(f.name)
	}
	if f.d.Syncing != nil {
		f.d.Syncing(f.name)
	}
	return f.Datasync()
}

func (f *file) SyncData() error { return f.Sync() }

// SyncTo only begins to write.
func (f *file) SyncTo(int64) (bool, error) { return false, nil }

func (f *file) Prefetch(int64, int64) error { return nil }

func (f *file) Fd() uintptr { return vfs.InvalidFd }

// info describes a file or a folder.
type info struct {
	name   string
	size   int64
	folder bool
}

func (i info) Name() string { return i.name }
func (i info) Size() int64  { return i.size }
func (i info) Mode() fs.FileMode {
	if i.folder {
		return fs.ModeDir | 0o700
	}
	return 0o600
}
func (i info) ModTime() time.Time     { return time.Time{} }
func (i info) IsDir() bool            { return i.folder }
func (i info) Sys() any               { return nil }
func (i info) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
