package durable

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
)

// File modes. OwnerOnly is the default.
const (
	OwnerOnly os.FileMode = 0o600
	ForAll    os.FileMode = 0o644
)

// Replace atomically writes b to path with mode OwnerOnly. On return the content and the directory
// entry are on stable storage. After an error, path holds either its previous content or b. If
// calls overlap, one of them wins.
func Replace(path string, b []byte) error {
	return ReplaceWith(path, OwnerOnly, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}

// ReplaceWith is like Replace, but takes a file mode and a function that streams the content.
func ReplaceWith(path string, mode os.FileMode, write func(io.Writer) error) error {
	f, err := Put(disk{mode}, path, tempBeside(path), func(f diskFile) error { return write(f.File) })
	if err != nil {
		return err
	}
	return f.Close()
}

// tempBeside returns an unused name in the directory of path.
func tempBeside(path string) string {
	return filepath.Join(filepath.Dir(path), ".new-"+strconv.FormatUint(rand.Uint64(), 36))
}

// Create writes b to a new file at path. On return the content and the directory entry are on
// stable storage. It returns os.ErrExist if the file exists. After any other error it leaves no
// file behind.
func Create(path string, mode os.FileMode, b []byte) error {
	f, err := disk{mode}.Create(path)
	if err != nil {
		return err
	}

	_, err = f.Write(b)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = SyncOSDir(filepath.Dir(path))
	}
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// Rename durably renames a file or directory. An existing file at the destination is replaced.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}

	// The new name must be durable before the removal of the old name is, or a crash loses both.
	if err := SyncOSDir(filepath.Dir(to)); err != nil {
		return err
	}
	if filepath.Dir(from) == filepath.Dir(to) {
		return nil
	}

	return SyncOSDir(filepath.Dir(from))
}

// SyncOSDir makes the directory entries of dir durable.
func SyncOSDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// disk implements FS on the operating system's file system. It creates files with the given mode.
type disk struct{ mode os.FileMode }

type diskFile struct{ *os.File }

func (f diskFile) Datasync() error { return f.Sync() }

func (d disk) Create(name string) (diskFile, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, d.mode)
	return diskFile{f}, err
}

func (disk) Rename(from, to string) error { return os.Rename(from, to) }

func (disk) Remove(name string) error { return os.Remove(name) }

func (disk) SyncDir(dir string) error { return SyncOSDir(dir) }
