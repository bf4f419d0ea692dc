package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Regrouper moves volumes between the groups of a gateway.
type Regrouper interface {
	// RegroupVolume returns when the new group has committed the volume and its standby disks are up
	// to date. If ctx or the process ends during the copy, the move is undone. After the copy, the
	// move is always completed.
	RegroupVolume(ctx context.Context, volume string, in api.VolumeMove, report func(api.Progress)) (api.VolumeMoved, error)
}

// Moments creates, finds and deletes snapshots that span several groups. Any of its points
// identifies a moment.
type Moments interface {
	CreateMoment(ctx context.Context, in api.MomentCreate) (api.Moment, error)
	Moment(ctx context.Context, group, point string) (api.Moment, error)
	DeleteMoment(ctx context.Context, group, point string) error
}

func regroupRoutes(b Backend) []*route {
	return []*route{
		progressRoute(calls.MoveVolume, func(ctx context.Context, in calls.ToVolume[api.VolumeMove], report func(api.Progress)) (api.VolumeMoved, error) {
			return b.Regrouper.RegroupVolume(ctx, in.Volume, in.Body, report)
		}),
		jsonRoute(calls.CreateMoment, func(ctx context.Context, in calls.With[api.MomentCreate]) (api.Moment, error) {
			return b.Moments.CreateMoment(ctx, in.Body)
		}),
		jsonRoute(calls.GetMoment, func(ctx context.Context, in calls.OfPoint) (api.Moment, error) {
			return b.Moments.Moment(ctx, in.Group, in.Point)
		}),
		emptyRoute(calls.DeleteMoment, func(ctx context.Context, in calls.OfPoint) error {
			return b.Moments.DeleteMoment(ctx, in.Group, in.Point)
		}),
	}
}
