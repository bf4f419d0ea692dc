package vfs

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Writebacker is a File whose dirty pages can be written without a sync.
type Writebacker interface{ Writeback() error }

var _ Writebacker = (*osFile)(nil)

// Writeback writes the dirty pages of f to the disk and waits for them, so that they do not delay
// the sync of another file. It does not make them durable, and does nothing for files that do not
// support it. Treat an error like a Datasync error: data may be lost, and the next Datasync would
// not report that.
func Writeback(f File) error {
	if w, ok := f.(Writebacker); ok {
		return w.Writeback()
	}
	return nil
}

func (f *osFile) Writeback() error {
	err := unix.SyncFileRange(f.fd(), 0, 0, unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
	if err != nil && !errors.Is(err, unix.ENOSYS) { // some sandboxes have no such call
		return fmt.Errorf("write back %s: %w", f.Name(), err)
	}
	return nil
}
