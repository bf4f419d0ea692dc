package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Disks manages the standby disks.
type Disks interface {
	Disks(ctx context.Context) ([]api.Disk, error)
	AddDisk(ctx context.Context, d api.DiskAdd) (api.Disk, error)
	// DiskCandidates lists the disks and directories that the reachable nodes offer.
	DiskCandidates(ctx context.Context) ([]api.DiskCandidate, error)
	// VerifyDisk reads the whole disk.
	VerifyDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskReport, error)
	// DetachDisk stops updating a standby disk, which keeps its current recovery point. Unless
	// forced, it returns api.ErrConflict if the disk may not match that point.
	DetachDisk(ctx context.Context, id string, force bool) error
}

// DiskRepairer repairs standby disks.
type DiskRepairer interface {
	// RepairDisk reads the whole disk, then saves and rewrites the blocks that differ from its
	// recovery point.
	RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error)
}

func diskRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.ListDisks, func(ctx context.Context, _ calls.None) (api.DiskList, error) {
			items, err := b.Disks.Disks(ctx)
			return api.DiskList{Items: items}, err
		}),
		jsonRoute(calls.AddDisk, func(ctx context.Context, in calls.With[api.DiskAdd]) (api.Disk, error) {
			return b.Disks.AddDisk(ctx, in.Body)
		}),
		jsonRoute(calls.ListDiskCandidates, func(ctx context.Context, _ calls.None) (api.DiskCandidateList, error) {
			items, err := b.Disks.DiskCandidates(ctx)
			return api.DiskCandidateList{Items: items}, err
		}),
		jsonRoute(calls.ChooseDisk, func(ctx context.Context, in calls.ToVolume[api.DiskChoice]) (api.Disk, error) {
			return chooseDisk(ctx, b, in.Volume, in.Body)
		}),
		progressRoute(calls.VerifyDisk, func(ctx context.Context, in calls.OfDisk, report func(api.Progress)) (api.DiskReport, error) {
			return b.Disks.VerifyDisk(ctx, in.Disk, report)
		}),
		progressRoute(calls.RepairDisk, func(ctx context.Context, in calls.OfDisk, report func(api.Progress)) (api.DiskRepair, error) {
			return b.DiskRepairer.RepairDisk(ctx, in.Disk, report)
		}),
		emptyRoute(calls.DetachDisk, func(ctx context.Context, in calls.DetachDiskIn) error {
			return b.Disks.DetachDisk(ctx, in.Disk, in.Force)
		}),
	}
}
