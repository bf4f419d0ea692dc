package vfs

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// writebacker is a File whose dirty pages can be written without a sync.
type writebacker interface{ writeback() error }

// Writeback returns when the disk has taken what was written to f, so that it is not in the way of another file's sync. Nothing is durable
// by that, and a file may ignore it. But an error counts as one of Datasync: content may be lost, and the next Datasync would not tell.
func Writeback(f File) error {
	if w, ok := f.(writebacker); ok {
		return w.writeback()
	}
	return nil
}

func (f *osFile) writeback() error {
	err := unix.SyncFileRange(f.fd(), 0, 0, unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
	if err != nil && !errors.Is(err, unix.ENOSYS) { // some sandboxes have no such call
		return fmt.Errorf("write back %s: %w", f.Name(), err)
	}
	return nil
}
