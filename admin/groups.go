package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Groups manages groups, and takes decisions about those whose history has diverged from the
// cluster's.
type Groups interface {
	// CreateGroup durably creates an empty group, even while no provider is reachable. It returns
	// api.ErrConflict if the name is taken.
	CreateGroup(ctx context.Context, in api.GroupCreate) (api.Group, error)
	// DeleteGroup removes a group without destroying any content. It returns api.ErrConflict while
	// the group is in use.
	DeleteGroup(ctx context.Context, group string) error
	// DecideGroup stores an operator's decision durably. The gateway then reopens the group to
	// carry it out, which disconnects the group's hosts. It returns api.ErrConflict if there is
	// nothing to decide.
	DecideGroup(ctx context.Context, group string, act api.GroupAct) (api.GroupDecision, error)
	// SetLimit durably changes the bandwidth limit that the gateway's groups and restores share.
	SetLimit(ctx context.Context, change api.LimitChange) (api.Link, error)
}

// GroupSettings changes the settings of groups.
type GroupSettings interface {
	// SetGroupMode persistently changes when a flush is acknowledged. It also applies to requests
	// that are already waiting.
	SetGroupMode(ctx context.Context, group string, mode api.GroupMode) (api.GroupMode, error)
	// ChangeGroup persistently changes the given settings.
	ChangeGroup(ctx context.Context, group string, change api.GroupChange) (api.Group, error)
}

// LagExplainer says why groups lag.
type LagExplainer interface {
	// ExplainLag takes a group's name or UUID. It takes no lock of the write path and makes no
	// network call.
	ExplainLag(ctx context.Context, group string) (api.Lag, error)
}

func groupRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.ListGroups, func(_ context.Context, _ calls.None) (api.GroupList, error) {
			return api.GroupList{Items: b.Overview.Status().Groups}, nil
		}),
		jsonRoute(calls.GetGroup, func(_ context.Context, in calls.OfGroup) (api.Group, error) {
			return b.Overview.Status().Group(in.Group)
		}),
		jsonRoute(calls.CreateGroup, func(ctx context.Context, in calls.With[api.GroupCreate]) (api.Group, error) {
			if err := checkWeight(cmp.Or(in.Body.Weight, api.WeightDefault)); err != nil {
				return api.Group{}, err
			}
			return b.Groups.CreateGroup(ctx, in.Body)
		}),
		emptyRoute(calls.DeleteGroup, func(ctx context.Context, in calls.OfGroup) error {
			return b.Groups.DeleteGroup(ctx, in.Group)
		}),
		jsonRoute(calls.PurgeGroup, func(ctx context.Context, in calls.With[api.GroupPurge]) (api.GroupPurged, error) {
			return b.Membership.PurgeGroup(ctx, in.Body.Group, in.Body.DryRun)
		}),
		jsonRoute(calls.ChangeGroup, func(ctx context.Context, in calls.ToGroup[api.GroupChange]) (api.Group, error) {
			if w := in.Body.Weight; w != nil {
				if err := checkWeight(*w); err != nil {
					return api.Group{}, err
				}
			}
			return b.GroupSettings.ChangeGroup(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.DecideGroup, func(ctx context.Context, in calls.ToGroup[api.GroupAct]) (api.GroupDecision, error) {
			return b.Groups.DecideGroup(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.SetGroupMode, func(ctx context.Context, in calls.ToGroup[api.GroupMode]) (api.GroupMode, error) {
			return b.GroupSettings.SetGroupMode(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.SetLimit, func(ctx context.Context, in calls.With[api.LimitChange]) (api.Link, error) {
			return b.Groups.SetLimit(ctx, in.Body)
		}),
		jsonRoute(calls.ExplainLag, func(ctx context.Context, in calls.OfGroup) (api.Lag, error) {
			return b.LagExplainer.ExplainLag(ctx, in.Group)
		}),
	}
}

func checkWeight(w int) error {
	if w < 1 || w > api.WeightMax {
		return api.At("weight", fmt.Errorf("%w: a weight of %d: want 1 to %d", api.ErrInvalid, w, api.WeightMax))
	}
	return nil
}
