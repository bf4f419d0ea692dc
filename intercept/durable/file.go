package durable

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
)

// Modes of files: what is not said otherwise is for its owner alone.
const (
	OwnerOnly os.FileMode = 0o600
	ForAll    os.FileMode = 0o644
)

// Replace writes b to path, for its owner alone. On return it is on stable storage, and so is the name; after an error
// path holds what it had before, or b. Of calls that overlap one is the last.
func Replace(path string, b []byte) error {
	return ReplaceWith(path, OwnerOnly, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
}

// ReplaceWith is Replace for content that write makes piece by piece, and for files that others may read.
func ReplaceWith(path string, mode os.FileMode, write func(io.Writer) error) error {
	temp := filepath.Join(filepath.Dir(path), ".new-"+strconv.FormatUint(rand.Uint64(), 36))
	f, err := Put(disk{mode}, path, temp, func(f diskFile) error { return write(f.File) })
	if err != nil {
		return err
	}
	return f.Close()
}

// Create writes b to the new file path; on stable storage on return, name included. os.ErrExist when there is one. After
// another error there is none.
func Create(path string, mode os.FileMode, b []byte) error {
	f, err := disk{mode}.Create(path)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = SyncFolder(filepath.Dir(path))
	}
	if err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// Rename gives the file or folder from another name, durably. A file that has it is replaced.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	err := SyncFolder(filepath.Dir(to))
	if filepath.Dir(from) != filepath.Dir(to) {
		err = errors.Join(err, SyncFolder(filepath.Dir(from)))
	}
	return err
}

// SyncFolder makes the names in dir durable.
func SyncFolder(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// disk is the machine's file system; its files get a mode.
type disk struct{ mode os.FileMode }

type diskFile struct{ *os.File }

func (f diskFile) Datasync() error { return f.Sync() }

func (d disk) Create(name string) (diskFile, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, d.mode)
	return diskFile{f}, err
}

func (disk) Rename(from, to string) error { return os.Rename(from, to) }

func (disk) Remove(name string) error { return os.Remove(name) }

func (disk) SyncDir(dir string) error { return SyncFolder(dir) }
