package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Disks is the destination side.
type Disks interface {
	Disks(ctx context.Context) ([]api.Disk, error)
	AddDisk(ctx context.Context, d api.DiskAdd) (api.Disk, error)
	// VerifyDisk reads the whole disk.
	VerifyDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskReport, error)
	// DetachDisk stops following; the disk keeps the point that it shows. api.ErrConflict when it may not have it, unless forced.
	DetachDisk(ctx context.Context, id string, force bool) error
}

// DiskRepairer makes disks equal to their points.
type DiskRepairer interface {
	// RepairDisk reads the whole disk and writes the blocks that differ from the point that it shows; what they had is
	// saved.
	RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error)
}

func diskRoutes(b Backend) []*route {
	return []*route{
		answering(calls.ListDisks, func(ctx context.Context, _ calls.None) (api.DiskList, error) {
			items, err := b.Disks(ctx)
			return api.DiskList{Items: items}, err
		}),
		answering(calls.AddDisk, func(ctx context.Context, in calls.With[api.DiskAdd]) (api.Disk, error) {
			return b.AddDisk(ctx, in.Body)
		}),
		reporting(calls.VerifyDisk, func(ctx context.Context, in calls.OfDisk, report func(api.Progress)) (api.DiskReport, error) {
			return b.VerifyDisk(ctx, in.Disk, report)
		}),
		reporting(calls.RepairDisk, func(ctx context.Context, in calls.OfDisk, report func(api.Progress)) (api.DiskRepair, error) {
			return b.RepairDisk(ctx, in.Disk, report)
		}),
		doing(calls.DetachDisk, func(ctx context.Context, in calls.DetachDiskIn) error {
			return b.DetachDisk(ctx, in.Disk, in.Force)
		}),
	}
}
