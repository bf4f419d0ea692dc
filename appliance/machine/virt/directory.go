package virt

import (
	"cmp"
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
	return cmp.Or(CreateDirectory(parent), os.MkdirAll(dir, mode), os.Chmod(dir, mode), durable.SyncOSDir(parent))
}
