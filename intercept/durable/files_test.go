package durable_test

import (
	"errors"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// If the new name cannot be made durable, the removal of the old name must not be either.
func TestRenameStopsAfterFailedSync(t *testing.T) {
	const from, to = "/old/record", "/new/record"

	mem := vfstest.NewMem(1)
	files := durable.On(mem)
	if err := files.Create(from, []byte("the only copy")); err != nil {
		t.Fatal(err)
	}
	if err := files.MkdirAll("/new"); err != nil {
		t.Fatal(err)
	}

	mem.SetHook(func(op vfstest.Op) error {
		if op.Name != "syncdir" {
			return nil
		}
		if op.Path == "/new" {
			return syscall.EIO
		}

		t.Errorf("%s was synced, although the new name is not durable", op.Path)
		return nil
	})
	if err := files.Rename(from, to); !errors.Is(err, syscall.EIO) {
		t.Errorf("the rename returned %v, want the error of the sync", err)
	}
}
