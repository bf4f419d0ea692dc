package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"golang.org/x/sync/errgroup"
)

// Cached is a file whose content may be partly held in the page cache.
type Cached interface {
	File
	// Drop evicts the clean pages of [off, off+n) from the page cache. n = 0 means the whole file.
	Drop(off, n int64)
}

// DirFS is the set of file system operations that Reread needs.
type DirFS[F Cached] interface {
	// Open opens a file for reading and writing.
	Open(name string) (F, error)
	// List returns the names in dir, in no order.
	List(dir string) ([]string, error)
	// SyncDir makes the directory entries of dir durable.
	SyncDir(dir string) error
}

// concurrentSyncs is the number of files that Reread syncs concurrently. A disk syncs several files
// as fast as one.
const concurrentSyncs = 16

// Reread syncs files in dir and evicts them from the page cache, so that later reads come from the
// disk. At startup it must be called before reading a directory in which an earlier process wrote
// files in place. which selects those files by name and must reject subdirectories.
//
// After a failed sync, Linux keeps the unwritten pages in the cache and marks them clean. The next
// process would read them, sync them successfully, and build on data that a loss of power would
// erase. That process cannot know of the failure, which may even have happened after the earlier
// process exited. Reread therefore first writes out the dirty pages, because an acknowledged write
// must survive a process crash, and then evicts all pages. A file created by Put does not need
// this, because it got its name only after a successful sync.
//
// An error means that some file did not reach the disk completely. The files are evicted even then,
// so the next call sees the disk's content, as it would after a loss of power.
func Reread[F Cached](fsys DirFS[F], dir string, which func(name string) bool) error {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = fsys.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("syncing the files of an earlier process in %s: %w", dir, err)
	}

	errs := make([]error, len(names))
	var all errgroup.Group
	all.SetLimit(concurrentSyncs)

	for i, name := range names {
		if which(name) {
			all.Go(func() error {
				errs[i] = rereadFile(fsys, filepath.Join(dir, name))
				return nil
			})
		}
	}

	_ = all.Wait() // the errors are collected in errs
	return errors.Join(errs...)
}

func rereadFile[F Cached](fsys DirFS[F], name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(RereadFile(f), f.Close())
}

// RereadFile is like Reread for a single open file.
func RereadFile[F Cached](f F) error {
	err := f.Datasync()
	f.Drop(0, 0)
	if err != nil {
		return fmt.Errorf("an earlier process's writes did not all reach the disk; the next start continues with those that did: %w", err)
	}
	return nil
}
