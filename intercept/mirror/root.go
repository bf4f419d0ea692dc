package mirror

import (
	"io/fs"
	"os"
	"syscall"

	"github.com/weirstor/weir/intercept/vfs"
)

// Store is the part of vfs.FS that a secondary needs.
type Store interface {
	MkdirAll(dir string) error
	Create(name string) (vfs.File, error)
	Open(name string) (vfs.File, error)
	Rename(from, to string) error
	Remove(name string) error
	List(dir string) ([]string, error)
	SyncDir(dir string) error
	Free(dir string) (n int64, ok bool)
	Stat(name string) (fs.FileInfo, error)
}

// rootStore is a Store whose names are relative to a directory, which they cannot leave even
// through a symbolic link.
type rootStore struct{ root *os.Root }

func (s rootStore) MkdirAll(dir string) error { return s.root.MkdirAll(dir, 0o700) }

func (s rootStore) Create(name string) (vfs.File, error) { return s.open(name, os.O_CREATE|os.O_EXCL) }

func (s rootStore) Open(name string) (vfs.File, error) { return s.open(name, 0) }

func (s rootStore) open(name string, flags int) (vfs.File, error) {
	f, err := s.root.OpenFile(name, os.O_RDWR|flags, 0o600)
	if err != nil {
		return nil, err
	}
	return vfs.FromOS(f), nil
}

func (s rootStore) Rename(from, to string) error { return s.root.Rename(from, to) }

func (s rootStore) Remove(name string) error { return s.root.Remove(name) }

func (s rootStore) openDir(dir string) (*os.File, error) {
	return s.root.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
}

func (s rootStore) List(dir string) ([]string, error) {
	d, err := s.openDir(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.Readdirnames(0)
}

func (s rootStore) SyncDir(dir string) error {
	d, err := s.openDir(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}

func (s rootStore) Free(string) (int64, bool) { return vfs.OS{}.Free(s.root.Name()) }

func (s rootStore) Stat(name string) (fs.FileInfo, error) { return s.root.Lstat(name) }
