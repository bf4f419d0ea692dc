package admin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Snapshots keeps and drops points. A group is given by name or UUID, a point by name or end sequence.
type Snapshots interface {
	Snapshots(ctx context.Context, group string) ([]api.Snapshot, error)
	// SnapshotsBefore lists the newest points with a number below before, 0 for all, newest first: at most limit, and not more than come
	// at a time. more tells that there are older ones.
	SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error)
	PointOutline(ctx context.Context, group string) (api.PointOutline, error)
	// Snapshot describes one point, with what its epoch did to each volume.
	Snapshot(ctx context.Context, group, point string) (api.Snapshot, error)
	// CreateSnapshot returns when the point is committed.
	CreateSnapshot(ctx context.Context, group, name string) (api.Snapshot, error)
	// ConsistentSnapshot does the same between the hooks freeze and thaw; api.ErrConflict when there is no hook freeze.
	ConsistentSnapshot(ctx context.Context, group, name string) (api.Snapshot, error)
	DeleteSnapshot(ctx context.Context, group, point string) error
}

// PointNames names points that exist.
type PointNames interface {
	// NameSnapshot gives a point a name, in place of the one that it has: no retention rule drops it then. An empty name
	// leaves it to the rule again.
	NameSnapshot(ctx context.Context, group, point, name string) (api.Snapshot, error)
}

// Exporter writes points into images.
type Exporter interface {
	// ExportPoint returns when the image is complete, has the state hash of the point and is on stable storage. It appears
	// under its name only then; nothing of it stays after an error. api.ErrConflict when the file is there already.
	ExportPoint(ctx context.Context, group, point string, in api.Export, report func(api.Progress)) (api.Exported, error)
}

// Reverter brings volumes back to a point.
type Reverter interface {
	// Revert keeps the present state as a named point, reverts, and returns when the standby disks have followed. api.ErrConflict while a
	// host is attached. Once it writes, it is finished whatever becomes of ctx or of the process.
	Revert(ctx context.Context, group string, in api.RevertRequest, report func(api.Progress)) (api.Revert, error)
}

// pageFetchesMax bounds the memory for one page of recovery points. Each fetch returns about 1 MiB at most.
const pageFetchesMax = 8

// fullPage is SnapshotsBefore, repeated until it has limit points, because some clients take a short page for the last one.
func fullPage(ctx context.Context, b Snapshots, group string, before uint64, limit int) (page []api.Snapshot, more bool, err error) {
	page = []api.Snapshot{}
	for range pageFetchesMax {
		var part []api.Snapshot
		if part, more, err = b.SnapshotsBefore(ctx, group, before, limit-len(page)); err != nil {
			return nil, false, err
		}
		if page = append(page, part...); !more || len(part) == 0 || len(page) >= limit {
			break
		}
		before = part[len(part)-1].Number
	}
	return page, more, nil
}

func pointRoutes(b Backend) []*route {
	return []*route{
		answering(calls.ListSnapshots, func(ctx context.Context, in calls.ListSnapshotsIn) (api.SnapshotList, error) {
			before, err := numberAt(in.Cursor)
			if err != nil {
				return api.SnapshotList{}, err
			}
			items, more, err := fullPage(ctx, b, in.Group, before, in.Limit)
			out := api.SnapshotList{Items: items}
			if more && len(items) > 0 {
				out.Next = strconv.FormatUint(items[len(items)-1].Number, 10)
			}
			return out, err
		}),
		answering(calls.CreateSnapshot, func(ctx context.Context, in calls.ToGroup[api.SnapshotCreate]) (api.Snapshot, error) {
			if in.Body.Consistent {
				return b.ConsistentSnapshot(ctx, in.Group, in.Body.Name)
			}
			return b.CreateSnapshot(ctx, in.Group, in.Body.Name)
		}),
		answering(calls.GetSnapshot, func(ctx context.Context, in calls.OfPoint) (api.Snapshot, error) {
			return b.Snapshot(ctx, in.Group, in.Point)
		}),
		answering(calls.NameSnapshot, func(ctx context.Context, in calls.ToPoint[api.SnapshotName]) (api.Snapshot, error) {
			return b.NameSnapshot(ctx, in.Group, in.Point, in.Body.Name)
		}),
		doing(calls.DeleteSnapshot, func(ctx context.Context, in calls.OfPoint) error {
			return b.DeleteSnapshot(ctx, in.Group, in.Point)
		}),
		reporting(calls.ExportSnapshot, func(ctx context.Context, in calls.ToPoint[api.Export], report func(api.Progress)) (api.Exported, error) {
			return b.ExportPoint(ctx, in.Group, in.Point, in.Body, report)
		}),
		reporting(calls.Revert, func(ctx context.Context, in calls.RevertIn, report func(api.Progress)) (api.Revert, error) {
			switch {
			case in.AllVolumes == (in.Volume != ""):
				return api.Revert{}, fmt.Errorf("%w: give either volume or all_volumes", api.ErrInvalid)
			case in.Point == "" && in.Time.IsZero():
				return api.Revert{}, fmt.Errorf("%w: point or time is required", api.ErrInvalid)
			}
			return b.Revert(ctx, in.Group, in.RevertRequest, report)
		}),
	}
}
