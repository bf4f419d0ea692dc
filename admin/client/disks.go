package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Disks lists the standby disks.
func (c *Client) Disks(ctx context.Context) ([]api.Disk, error) {
	v, err := Do(ctx, c, calls.ListDisks, calls.None{})
	return v.Items, err
}

// AddDisk adds a standby disk for a volume.
func (c *Client) AddDisk(ctx context.Context, in api.DiskAdd) (api.Disk, error) {
	return Do(ctx, c, calls.AddDisk, calls.With[api.DiskAdd]{Body: in})
}

// VerifyDisk reads a whole standby disk and compares it with its recovery point. report may be nil.
func (c *Client) VerifyDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskReport, error) {
	return Follow(ctx, c, calls.VerifyDisk, calls.OfDisk{Disk: id}, report)
}

// RepairDisk saves and then rewrites the blocks of a standby disk that differ from its recovery
// point. report may be nil.
func (c *Client) RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error) {
	return Follow(ctx, c, calls.RepairDisk, calls.OfDisk{Disk: id}, report)
}

// DetachDisk stops updating a standby disk. It returns api.ErrConflict if the disk may not match
// its recovery point.
func (c *Client) DetachDisk(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.DetachDisk, calls.DetachDiskIn{Disk: id})
	return err
}

// ForceDetachDisk stops updating a standby disk, whatever its content is.
func (c *Client) ForceDetachDisk(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.DetachDisk, calls.DetachDiskIn{Disk: id, Force: true})
	return err
}
