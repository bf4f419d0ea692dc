package virt

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
)

// CreateDirectory durably creates a directory and its parents, which QEMU's user may enter whatever
// the umask is. It leaves a directory alone that this process may not examine, because libvirt may
// still be able to use it.
func CreateDirectory(dir string) error {
	const mode = 0o711
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		return nil
	}
	parent := filepath.Dir(dir)
	if err := CreateDirectory(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, mode); err != nil {
		return err
	}
	if err := os.Chmod(dir, mode); err != nil {
		return err
	}

	return durable.SyncOSDir(parent)
}
