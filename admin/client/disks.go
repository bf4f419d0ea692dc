package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Disks lists the disks that follow volumes.
func (c *Client) Disks(ctx context.Context) ([]api.Disk, error) {
	v, err := Do(ctx, c, calls.ListDisks, calls.None{})
	return v.Items, err
}

// AddDisk lets a disk follow a volume.
func (c *Client) AddDisk(ctx context.Context, in api.DiskAdd) (api.Disk, error) {
	return Do(ctx, c, calls.AddDisk, calls.With[api.DiskAdd]{Body: in})
}

// VerifyDisk reads a whole disk and compares it with the point that it shows. report may be nil.
func (c *Client) VerifyDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskReport, error) {
	return Follow(ctx, c, calls.VerifyDisk, calls.OfDisk{Disk: id}, report)
}

// RepairDisk writes the blocks of a disk that differ from the point that it shows, after saving what they have. report
// may be nil.
func (c *Client) RepairDisk(ctx context.Context, id string, report func(api.Progress)) (api.DiskRepair, error) {
	return Follow(ctx, c, calls.RepairDisk, calls.OfDisk{Disk: id}, report)
}

// DetachDisk stops following. api.ErrConflict when the disk may not have the point that it shows.
func (c *Client) DetachDisk(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.DetachDisk, calls.DetachDiskIn{Disk: id})
	return err
}

// ForceDetachDisk stops following, whatever the disk has.
func (c *Client) ForceDetachDisk(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.DetachDisk, calls.DetachDiskIn{Disk: id, Force: true})
	return err
}
