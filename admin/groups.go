package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Groups steers groups, and decides about those whose history and the cluster's have parted.
type Groups interface {
	// CreateGroup makes a group without volumes, durably, also while no provider is reached. api.ErrConflict when the name is taken.
	CreateGroup(ctx context.Context, in api.GroupCreate) (api.Group, error)
	// DeleteGroup destroys no content; api.ErrConflict while the group is in use.
	DeleteGroup(ctx context.Context, group string) error
	// PurgeGroup has the cluster forget a group with all its points; api.ErrConflict while a gateway, a lock, a pin or a disk needs it.
	PurgeGroup(ctx context.Context, group string, dryRun bool) (api.GroupPurged, error)
	// DecideGroup makes an operator's decision durable; the group is then opened anew, which carries it out. Connections
	// of its hosts end. api.ErrConflict when there is nothing to decide.
	DecideGroup(ctx context.Context, group string, act api.GroupAct) (api.GroupDecision, error)
	// SetGroupMode changes when a flush is answered, for requests that wait already too; kept over restarts.
	SetGroupMode(ctx context.Context, group string, mode api.GroupMode) (api.GroupMode, error)
	// ChangeGroup changes what is given; kept over restarts.
	ChangeGroup(ctx context.Context, group string, change api.GroupChange) (api.Group, error)
}

// LagExplainer says why groups lag.
type LagExplainer interface {
	// ExplainLag takes no lock of the write path and asks no other machine. A group is given by name or UUID.
	ExplainLag(ctx context.Context, group string) (api.Lag, error)
}

func groupRoutes(b Backend) []*route {
	return []*route{
		answering(calls.ListGroups, func(_ context.Context, _ calls.None) (api.GroupList, error) {
			return api.GroupList{Items: b.Status().Groups}, nil
		}),
		answering(calls.GetGroup, func(_ context.Context, in calls.OfGroup) (api.Group, error) {
			return b.Status().Group(in.Group)
		}),
		answering(calls.CreateGroup, func(ctx context.Context, in calls.With[api.GroupCreate]) (api.Group, error) {
			if err := checkWeight(cmp.Or(in.Body.Weight, api.WeightDefault)); err != nil {
				return api.Group{}, err
			}
			return b.CreateGroup(ctx, in.Body)
		}),
		doing(calls.DeleteGroup, func(ctx context.Context, in calls.OfGroup) error {
			return b.DeleteGroup(ctx, in.Group)
		}),
		answering(calls.PurgeGroup, func(ctx context.Context, in calls.With[api.GroupPurge]) (api.GroupPurged, error) {
			return b.PurgeGroup(ctx, in.Body.Group, in.Body.DryRun)
		}),
		answering(calls.ChangeGroup, func(ctx context.Context, in calls.ToGroup[api.GroupChange]) (api.Group, error) {
			if w := in.Body.Weight; w != nil {
				if err := checkWeight(*w); err != nil {
					return api.Group{}, err
				}
			}
			return b.ChangeGroup(ctx, in.Group, in.Body)
		}),
		answering(calls.DecideGroup, func(ctx context.Context, in calls.ToGroup[api.GroupAct]) (api.GroupDecision, error) {
			return b.DecideGroup(ctx, in.Group, in.Body)
		}),
		answering(calls.SetGroupMode, func(ctx context.Context, in calls.ToGroup[api.GroupMode]) (api.GroupMode, error) {
			return b.SetGroupMode(ctx, in.Group, in.Body)
		}),
		answering(calls.ExplainLag, func(ctx context.Context, in calls.OfGroup) (api.Lag, error) {
			return b.ExplainLag(ctx, in.Group)
		}),
	}
}

func checkWeight(w int) error {
	if w < 1 || w > api.WeightMax {
		return api.At("weight", fmt.Errorf("%w: a weight of %d: want 1 to %d", api.ErrInvalid, w, api.WeightMax))
	}
	return nil
}
