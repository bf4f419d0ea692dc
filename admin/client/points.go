package client

import (
	"context"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Snapshots lists the kept points of a group, newest first.
func (c *Client) Snapshots(ctx context.Context, group string) ([]api.Snapshot, error) {
	return all[api.Snapshot](ctx, c, calls.ListSnapshots, calls.ListSnapshotsIn{Group: group})
}

// SnapshotsBefore returns one page of a group's recovery points, newest first. It returns at most
// limit points, numbered below before unless before is 0. more reports that there are older ones.
func (c *Client) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error) {
	in := calls.ListSnapshotsIn{Group: group, Page: calls.Page{Limit: min(limit, calls.ListSnapshots.Limit())}}
	if before != 0 {
		in.Cursor = strconv.FormatUint(before, 10)
	}
	v, err := Do(ctx, c, calls.ListSnapshots, in)
	return v.Items, v.Next != "", err
}

// Snapshot describes one point, by name or end sequence, with what its epoch did to each volume.
func (c *Client) Snapshot(ctx context.Context, group, point string) (api.Snapshot, error) {
	return Do(ctx, c, calls.GetSnapshot, calls.OfPoint{Group: group, Point: point})
}

// CreateSnapshot names the group's content as it is now and returns when the point is committed.
func (c *Client) CreateSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	return Do(ctx, c, calls.CreateSnapshot, calls.ToGroup[api.SnapshotCreate]{Group: group, Body: api.SnapshotCreate{Name: name}})
}

// ConsistentSnapshot is CreateSnapshot between the gateway's hooks freeze and thaw.
func (c *Client) ConsistentSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	return Do(ctx, c, calls.CreateSnapshot, calls.ToGroup[api.SnapshotCreate]{Group: group, Body: api.SnapshotCreate{Name: name, Consistent: true}})
}

// DeleteSnapshot drops a point, by name or end sequence.
func (c *Client) DeleteSnapshot(ctx context.Context, group, point string) error {
	_, err := Do(ctx, c, calls.DeleteSnapshot, calls.OfPoint{Group: group, Point: point})
	return err
}

// ExportJob starts a job that writes a recovery point to an image on the daemon's machine.
func (c *Client) ExportJob(ctx context.Context, group, point string, in api.Export) (api.Job, error) {
	return Start(ctx, c, calls.ExportSnapshot, calls.ToPoint[api.Export]{Group: group, Point: point, Body: in})
}

// Revert reverts volumes of a group to a recovery point. report may be nil.
func (c *Client) Revert(ctx context.Context, group string, in api.RevertRequest, report func(api.Progress)) (api.Revert, error) {
	return Follow(ctx, c, calls.Revert, calls.RevertIn{
		Group:         group,
		AllVolumes:    in.Volume == "",
		RevertRequest: in,
	}, report)
}
