package vm

import (
	"context"
	"fmt"
)

// ioThreadsMajor is the first major version of QEMU that closes NBD clients in its main thread
// (commit f816310d0c). With the fix for CVE-2024-7409, which distributions have added to earlier
// versions, QEMU aborts when a client disconnects from a disk that has an I/O thread. Keeping the
// connections open is no cure, because the holder may be killed.
const ioThreadsMajor = 9

// checkIOThreads returns an error if a backup could crash the running VM. QMP does not say which
// disks use a thread.
func checkIOThreads(ctx context.Context, h hypervisor) error {
	var threads []struct{}
	if err := h.monitor(ctx, "query-iothreads", nil, &threads); err != nil || len(threads) == 0 {
		return err
	}
	var version struct{ QEMU struct{ Major, Minor int } }
	if err := h.monitor(ctx, "query-version", nil, &version); err != nil || version.QEMU.Major >= ioThreadsMajor {
		return err
	}
	return fmt.Errorf("the VM has I/O threads, with which a backup can crash QEMU %d.%d, so its disks are not copied; "+
		"start it with QEMU %d.0 or later or without I/O threads, or protect it as a server, from inside", version.QEMU.Major, version.QEMU.Minor, ioThreadsMajor)
}
