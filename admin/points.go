package admin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Snapshots creates, lists and deletes recovery points. A group is given by name or UUID, and a
// point by name or end sequence number.
type Snapshots interface {
	Snapshots(ctx context.Context, group string) ([]api.Snapshot, error)
	// SnapshotsBefore lists the points numbered below before (0 for no bound), newest first. It
	// returns at most limit points and at most one page. more reports that there are older ones.
	SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error)
	PointOutline(ctx context.Context, group string) (api.PointOutline, error)
	// Snapshot describes one point, with what its epoch did to each volume.
	Snapshot(ctx context.Context, group, point string) (api.Snapshot, error)
	// SnapshotAt returns the newest stored point that is not after t, with the preview of a newer
	// one in the journal. If only the journal has such a point, orLater selects the next stored
	// point instead of api.ErrNotFound.
	SnapshotAt(ctx context.Context, group string, t time.Time, orLater bool) (api.Snapshot, error)
	// AssembleSnapshot returns the newest point that is not after t, and has it assembled if it is
	// only in the journal.
	AssembleSnapshot(ctx context.Context, group string, t time.Time, report func(api.Progress)) (api.Snapshot, error)
	// JournalActivity returns the changes in consecutive parts of a period. step is at least a
	// second, and steps at most 1440.
	JournalActivity(ctx context.Context, group string, from time.Time, step time.Duration, steps int) ([]api.JournalStep, error)
	// TakeSnapshot returns when the point is committed. It returns api.ErrConflict for a consistent
	// snapshot if there is no freeze hook.
	TakeSnapshot(ctx context.Context, group string, in api.SnapshotCreate) (api.Snapshot, error)
	DeleteSnapshot(ctx context.Context, group, point string) error
	// PreviewSnapshotDeletion returns the part of the journal that DeleteSnapshot would remove.
	PreviewSnapshotDeletion(ctx context.Context, group, point string) (api.JournalPart, error)
}

// PointNames names points that exist.
type PointNames interface {
	// NameSnapshot sets or replaces the name of a point, which exempts the point from retention. An
	// empty name makes it subject to retention again. The expiry is replaced too.
	NameSnapshot(ctx context.Context, group, point string, in api.SnapshotName) (api.Snapshot, error)
}

// Exporter writes points into images.
type Exporter interface {
	// ExportPoint returns when the image is complete, matches the point's state hash and is on
	// stable storage. The file appears under its name only then, and an error leaves nothing
	// behind. It returns api.ErrConflict if the file exists.
	ExportPoint(ctx context.Context, group, point string, in api.Export, report func(api.Progress)) (api.Exported, error)
}

// Reverter brings volumes back to a point.
type Reverter interface {
	// Revert saves the current state as a snapshot, reverts, and returns when the standby disks are
	// up to date. It returns api.ErrConflict while a host is attached. Once it has begun to write,
	// the revert is completed even if ctx or the process ends.
	Revert(ctx context.Context, group string, in api.RevertRequest, report func(api.Progress)) (api.Revert, error)
}

// pageFetchesMax bounds the memory for one page of recovery points. Each fetch returns about 1 MiB
// at most.
const pageFetchesMax = 8

// fullPage is SnapshotsBefore, repeated until it has limit points, because some clients take a
// short page for the last one.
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

// storeAgain has the point of a time assembled, unless the time is zero or a stored point has the
// label. The caller then reads by the label, so it never gets the data of another point.
func storeAgain(ctx context.Context, b Snapshots, group, label string, at time.Time) error {
	if at.IsZero() {
		return nil
	}

	_, err := b.Snapshot(ctx, group, label)
	if !errors.Is(err, api.ErrNotFound) {
		return err
	}

	_, err = b.AssembleSnapshot(ctx, group, at, noReport)
	return err
}

func pointRoutes(b Backend) []*route {
	labels := pointLabels{b}
	return []*route{
		jsonRoute(calls.ListSnapshots, func(ctx context.Context, in calls.ListSnapshotsIn) (api.SnapshotList, error) {
			before, err := numberAt(in.Cursor)
			if err != nil {
				return api.SnapshotList{}, err
			}
			items, more, err := fullPage(ctx, b.Snapshots, in.Group, before, in.Limit)
			out := api.SnapshotList{Items: items}
			if more && len(items) > 0 {
				out.Next = strconv.FormatUint(items[len(items)-1].Number, 10)
			}
			return out, err
		}),
		jsonRoute(calls.CreateSnapshot, func(ctx context.Context, in calls.ToGroup[api.SnapshotCreate]) (api.Snapshot, error) {
			return b.Snapshots.TakeSnapshot(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.GetSnapshot, func(ctx context.Context, in calls.OfPoint) (api.Snapshot, error) {
			return b.Snapshots.Snapshot(ctx, in.Group, in.Point)
		}),
		jsonRoute(calls.GetSnapshotAt, func(ctx context.Context, in calls.GetSnapshotAtIn) (api.Snapshot, error) {
			return b.Snapshots.SnapshotAt(ctx, in.Group, in.Time, in.OrLater)
		}),
		progressRoute(calls.AssembleSnapshot, func(ctx context.Context, in calls.AssembleSnapshotIn, report func(api.Progress)) (api.Snapshot, error) {
			return b.Snapshots.AssembleSnapshot(ctx, in.Group, in.Time, report)
		}),
		jsonRoute(calls.NameSnapshot, func(ctx context.Context, in calls.ToPoint[api.SnapshotName]) (api.Snapshot, error) {
			if err := labels.resolve(ctx, in.Group, &in.Point, noReport); err != nil {
				return api.Snapshot{}, err
			}
			return b.PointNames.NameSnapshot(ctx, in.Group, in.Point, in.Body)
		}),
		emptyRoute(calls.DeleteSnapshot, func(ctx context.Context, in calls.OfPoint) error {
			return b.Snapshots.DeleteSnapshot(ctx, in.Group, in.Point)
		}),
		jsonRoute(calls.PreviewSnapshotDeletion, func(ctx context.Context, in calls.OfPoint) (api.JournalPart, error) {
			return b.Snapshots.PreviewSnapshotDeletion(ctx, in.Group, in.Point)
		}),
		progressRoute(calls.ExportSnapshot, func(ctx context.Context, in calls.ToPoint[api.Export], report func(api.Progress)) (api.Exported, error) {
			if err := labels.resolve(ctx, in.Group, &in.Point, report); err != nil {
				return api.Exported{}, err
			}
			return b.Exporter.ExportPoint(ctx, in.Group, in.Point, in.Body, report)
		}),
		progressRoute(calls.Revert, func(ctx context.Context, in calls.RevertIn, report func(api.Progress)) (api.Revert, error) {
			copyTime(in.Point, &in.Time)
			switch {
			case in.AllVolumes == (in.Volume != ""):
				return api.Revert{}, fmt.Errorf("%w: give either volume or all_volumes", api.ErrInvalid)
			case in.Point == "" && in.Time.IsZero():
				return api.Revert{}, fmt.Errorf("%w: point or time is required", api.ErrInvalid)
			}
			return b.Reverter.Revert(ctx, in.Group, in.RevertRequest, report)
		}),
	}
}
