package vmrestore

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// OpenLocation is like OpenDisk for a disk that vm.Look has listed, so it needs no libvirt.
func OpenLocation(ctx context.Context, disk vm.Location) (*Image, error) {
	if !filepath.IsAbs(disk.Source) || disk.Format != "raw" && disk.Format != "qcow2" {
		return nil, fmt.Errorf("%w: the VM has no local image of disk %s", api.ErrNotFound, disk.Disk)
	}
	return openImage(ctx, vm.Storage{Path: disk.Source, Format: disk.Format}, reading)
}
