package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
)

// FS is the set of file system operations that Put needs.
type FS[F File] interface {
	// Create creates an empty file. It returns fs.ErrExist if the name exists.
	Create(name string) (F, error)
	// Rename renames a file, replacing any file at the destination.
	Rename(from, to string) error
	// Remove removes a file. It returns fs.ErrNotExist if the name does not exist.
	Remove(name string) error
	// SyncDir makes the directory entries of dir durable.
	SyncDir(dir string) error
}

// File is a file that Put is writing.
type File interface {
	Datasync() error
	Close() error
}

// ErrUnsynced means that the file was replaced but its directory could not be synced, so a loss of
// power may undo the replacement.
var ErrUnsynced = errors.New("replaced, not durably")

// Put atomically creates or replaces the file name. It removes any file at temp that a crash left
// behind, creates temp, calls write to fill it, and renames it to name. Both paths must be on the
// same file system.
//
// On success the content and all entries of the directory are on stable storage, and the returned
// file is still open. After an error, name is unchanged unless the error is ErrUnsynced. Calls with
// the same temp must not overlap.
func Put[F File](fsys FS[F], name, temp string, write func(F) error) (F, error) {
	var none F
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return none, err
	}

	f, err := fsys.Create(temp)
	if err != nil {
		return none, err
	}
	if err = write(f); err == nil {
		err = f.Datasync()
	}
	if err == nil {
		err = fsys.Rename(temp, name)
	}
	if err != nil {
		return none, errors.Join(err, f.Close(), fsys.Remove(temp))
	}
	if err := fsys.SyncDir(filepath.Dir(name)); err != nil {
		return none, errors.Join(fmt.Errorf("%w: %w", ErrUnsynced, err), f.Close())
	}
	return f, nil
}
