package durable

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// Category names this module's writes in the statistics of vfs.
const Category vfs.DiskWriteCategory = "weir-store"

// SyncDir makes the entries of dir durable.
func SyncDir(fsys vfs.FS, dir string) error {
	d, err := fsys.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory %s to sync it: %w", dir, err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// MkdirAll creates dir and its missing parents, all durable on return.
func MkdirAll(fsys vfs.FS, dir string) error {
	var missing []string
	for d := dir; ; d = fsys.PathDir(d) {
		_, err := fsys.Stat(d)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("directory %s: %w", d, err)
		}
		missing = append(missing, d)
		if fsys.PathDir(d) == d {
			break
		}
	}

	if err := fsys.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make directory %s: %w", dir, err)
	}

	for _, d := range missing {
		if parent := fsys.PathDir(d); parent != d {
			if err := SyncDir(fsys, parent); err != nil {
				return err
			}
		}
	}

	return nil
}

// WriteFile atomically replaces the file name with b, by writing and renaming the file temp. After
// a crash, name has either its old content or all of b. On success, b is on stable storage and the
// directory of name is synced. name and temp must be on the same file system. WriteFile does not
// modify or retain b.
func WriteFile(fsys vfs.FS, name, temp string, b []byte) error {
	return WriteChecked(fsys, name, temp, b, func([]byte) error { return nil })
}

// checkStep is how much WriteChecked writes between two calls of check.
const checkStep = 1 << 20

// WriteChecked is like WriteFile, but verifies b while writing it. It calls check with the pieces
// of b in order, each while the disk is writing the earlier ones, and finally with nil for the
// overall result. If check returns an error, name is left unchanged.
func WriteChecked(fsys vfs.FS, name, temp string, b []byte, check func(piece []byte) error) error {
	f, err := Put(storeFS{fsys}, name, temp, func(f storeFile) error { return writePieces(f, b, check) })
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return f.Close()
}

// writePieces writes b and starts writeback of all but the last piece. It does not make the data
// durable.
func writePieces(f vfs.File, b []byte, check func([]byte) error) error {
	for at := 0; at < len(b); at += checkStep {
		end := min(at+checkStep, len(b))
		if _, err := f.WriteAt(b[at:end], int64(at)); err != nil {
			return err
		}

		if end < len(b) {
			if _, err := f.SyncTo(int64(end)); err != nil {
				return err
			}
		}

		if err := check(b[at:end]); err != nil {
			return err
		}
	}

	return check(nil)
}

// Remove removes the file name. A missing file is not an error. The removal is not durable on
// return.
func Remove(fsys vfs.FS, name string) error {
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}

// ReadFile reads the file name, refusing one of more than limit bytes.
func ReadFile(fsys vfs.FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() > limit {
		return nil, fmt.Errorf("%s has %d bytes, at most %d are read", name, info.Size(), limit)
	}

	b := make([]byte, info.Size())
	if _, err := io.ReadFull(f, b); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

// RereadStore is Reread for a vfs.FS.
func RereadStore(fsys vfs.FS, dir string, which func(name string) bool) error {
	return Reread(storeFS{fsys}, dir, which)
}

// Drop evicts the clean pages of f from the page cache.
func Drop(f vfs.File) { storeFile{f}.Drop(0, 0) }

// storeFS adapts a vfs.FS to the interfaces of Put and Reread.
type storeFS struct{ vfs.FS }

var (
	_ FS[storeFile]    = storeFS{}
	_ DirFS[storeFile] = storeFS{}
)

// Create opens a file, creating it if it does not exist.
func (f storeFS) Create(name string) (storeFile, error) {
	made, err := f.FS.OpenReadWrite(name, Category)
	return storeFile{made}, err
}

// Open opens a file for reading and writing.
func (f storeFS) Open(name string) (storeFile, error) { return f.Create(name) }

// SyncDir makes the names in dir durable.
func (f storeFS) SyncDir(dir string) error { return SyncDir(f.FS, dir) }

type storeFile struct{ vfs.File }

// Datasync makes content and length durable.
func (f storeFile) Datasync() error { return f.SyncData() }

// Drop evicts the file's clean pages from the page cache. A file without a descriptor is a test
// double, which may simulate a cache.
func (f storeFile) Drop(off, n int64) {
	if fd := f.Fd(); fd != vfs.InvalidFd {
		_ = unix.Fadvise(int(fd), off, n, unix.FADV_DONTNEED) // only a hint
	} else if c, ok := f.File.(interface{ Drop(off, n int64) }); ok {
		c.Drop(off, n)
	}
}
