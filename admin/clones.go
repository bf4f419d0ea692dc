package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Clones serves recovery points to hosts.
type Clones interface {
	Clones(ctx context.Context) ([]api.Clone, error)
	// CreateClone returns when the clone is served and on stable storage; no content is copied.
	CreateClone(ctx context.Context, c api.CloneCreate) (api.Clone, error)
	// DeleteClone removes a clone with what was written to it; api.ErrConflict while it is
	// attached, unless forced.
	DeleteClone(ctx context.Context, name string, force bool) error
	// FillClone copies the point into the clone, which stays in use.
	FillClone(ctx context.Context, name string, report func(api.Progress)) (api.Clone, error)
}

func cloneRoutes(b Clones, labels pointLabels) []*route {
	return []*route{
		jsonRoute(calls.ListClones, func(ctx context.Context, _ calls.None) (api.CloneList, error) {
			items, err := b.Clones(ctx)
			return api.CloneList{Items: items}, err
		}),
		jsonRoute(calls.CreateClone, func(ctx context.Context, in calls.With[api.CloneCreate]) (api.Clone, error) {
			if err := labels.resolve(ctx, in.Body.Group, &in.Body.Point, noReport); err != nil {
				return api.Clone{}, err
			}
			return b.CreateClone(ctx, in.Body)
		}),
		emptyRoute(calls.DeleteClone, func(ctx context.Context, in calls.DeleteCloneIn) error {
			return b.DeleteClone(ctx, in.Clone, in.Force)
		}),
		progressRoute(calls.FillClone, func(ctx context.Context, in calls.OfClone, report func(api.Progress)) (api.Clone, error) {
			return b.FillClone(ctx, in.Clone, report)
		}),
	}
}
