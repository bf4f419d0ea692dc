package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
)

// RemoveAll removes path and everything below it, one name at a time. It does not follow links. A
// missing path is not an error. The removal is not durable on return.
func RemoveAll(fsys FS, path string) error {
	err := fsys.Remove(path)
	if errors.Is(err, syscall.ENOTEMPTY) {
		var names []string
		names, err = fsys.List(path)
		for _, name := range names {
			err = errors.Join(err, RemoveAll(fsys, filepath.Join(path, name)))
		}
		if err == nil {
			err = fsys.Remove(path)
		}
	}

	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
