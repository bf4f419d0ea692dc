package server

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect/server/freeze"
)

// nestingMax is the number of times that all file systems are synced. One that lies in a file of
// another may only pass its data to the page cache of the outer one, and the kernel does not sync
// the inner ones first.
const nestingMax = 4

// syncAll writes the dirty pages of every file system to its disks. Only sync(2) reaches those in
// other mount namespaces, and those whose mounts name no device, as with ZFS. It reports no errors,
// so the file systems on the protected disks are then synced one by one.
func (s *source) syncAll(ctx context.Context) error {
	done := make(chan struct{})
	go func() { // nothing can interrupt it, and it waits for network file systems too
		defer close(done)
		for range nestingMax {
			unix.Sync()
		}
	}()

	select {
	case <-done:
	case <-ctx.Done():
		return fmt.Errorf("syncing the file systems: %w", context.Cause(ctx))
	}

	inv, err := inspect(s.host)
	for _, mount := range inv.writableMounts(s.disks) {
		syncErr := freeze.Sync(mount)
		err = errors.Join(err, syncErr)
	}

	return err
}
