package durable

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/weirstor/weir/intercept/vfs"
)

// Files changes files through a vfs.FS. A gateway makes every change in its data directory through
// the Files of its process, so that a mirror can repeat the change on another machine. The zero
// value uses vfs.OS. New files and directories are accessible only to their owner.
type Files struct {
	fsys  vfs.FS
	spare *Spare
}

// On returns the Files of fsys. nil means vfs.OS.
func On(fsys vfs.FS) Files { return Files{fsys: fsys} }

// WithSpare returns Files whose Replace, ReplaceJSON, Create, Rename and MkdirAll use spare when
// the disk is full.
func (d Files) WithSpare(spare *Spare) Files { return Files{d.fsys, spare} }

// FS returns the file system, for files that are written in place and for changes that need not be
// durable.
func (d Files) FS() vfs.FS {
	if d.fsys == nil {
		return vfs.OS{}
	}
	return d.fsys
}

// Replace is like the function Replace.
func (d Files) Replace(path string, b []byte) error {
	return d.spare.Retry(func() error { return d.replace(path, b) })
}

func (d Files) replace(path string, b []byte) error {
	f, err := Put(d.FS(), path, tempBeside(path), func(f vfs.File) error {
		_, err := f.WriteAt(b, 0)
		return err
	})
	if err != nil {
		return err
	}
	return f.Close()
}

// ReplaceJSON is like the function ReplaceJSON.
func (d Files) ReplaceJSON(path string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return d.Replace(path, append(b, '\n'))
}

// Create is like the function Create.
func (d Files) Create(path string, b []byte) error {
	return d.spare.Retry(func() error { return d.create(path, b) })
}

func (d Files) create(path string, b []byte) error {
	f, err := d.FS().Create(path)
	if err != nil {
		return err
	}

	_, err = f.WriteAt(b, 0)
	if err == nil {
		err = f.Datasync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = d.FS().SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return errors.Join(err, d.FS().Remove(path))
	}
	return nil
}

// Rename is like the function Rename.
func (d Files) Rename(from, to string) error {
	if err := d.spare.Retry(func() error { return d.FS().Rename(from, to) }); err != nil {
		return err
	}

	// The new name must be durable before the removal of the old name is, or a crash loses both.
	if err := d.FS().SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	if filepath.Dir(from) == filepath.Dir(to) {
		return nil
	}

	return d.FS().SyncDir(filepath.Dir(from))
}

// Remove durably removes a file. A missing file is not an error.
func (d Files) Remove(path string) error {
	err := d.FS().Remove(path)
	if err == nil {
		return d.FS().SyncDir(filepath.Dir(path))
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RemoveAll removes path and everything below it. A missing path is not an error. The removal is
// not durable on return.
func (d Files) RemoveAll(path string) error { return vfs.RemoveAll(d.FS(), path) }

// MkdirAll creates dir if it is missing, and makes its name durable. It does the same for a missing
// parent of dir.
func (d Files) MkdirAll(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := d.FS().Stat(parent); errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err := d.MkdirAll(parent); err != nil {
			return err
		}
	}
	if err := d.spare.Retry(func() error { return d.FS().MkdirAll(dir) }); err != nil {
		return err
	}
	return d.FS().SyncDir(parent)
}
