package export

import (
	"context"
	"io"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/fs/layout"
)

// Set is storage that can span the disks of a machine.
type Set = layout.Set

// FindSets lists the arrays, volume groups and Btrfs file systems on the disks of a planned
// restore, as they are in its point.
func FindSets(ctx context.Context, c Client, group, point string, plan api.MachineRestored) ([]Set, error) {
	var disks []layout.Disk
	for _, d := range plan.Disks {
		view := pointView{ctx, c, group, point, api.MachineVolume(plan.Machine, d.Name)}
		disks = append(disks, layout.Disk{View: view, Name: d.Name, Size: d.Size})
	}
	return layout.FindSets(disks)
}

// pointView reads a volume of a recovery point through the gateway.
type pointView struct {
	ctx                  context.Context
	gateway              Client
	group, point, volume string
}

func (v pointView) ReadAt(p []byte, off int64) error {
	content, err := v.gateway.PointContent(v.ctx, v.group, v.point, v.volume, off, int64(len(p)))
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = io.ReadFull(content, p)
	return err
}
