package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// FailbackRuns returns VMs from the standby site to their hosts. Its methods return once the
// request is recorded, and the daemons then carry it out.
type FailbackRuns interface {
	FailbackRuns(ctx context.Context) ([]api.FailbackRun, error)
	// RequestFailback can be repeated.
	RequestFailback(ctx context.Context, in api.FailbackRequest) (api.FailbackRun, error)
	// CancelFailback returns api.ErrConflict after the switch, unless a machine cannot start at
	// home.
	CancelFailback(ctx context.Context, in api.FailbackCancel) (api.FailbackRun, error)
}

func failbackRunRoutes(b FailbackRuns) []*route {
	return []*route{
		jsonRoute(calls.ListFailbackRuns, func(ctx context.Context, _ calls.None) (api.FailbackRunList, error) {
			items, err := b.FailbackRuns(ctx)
			return api.FailbackRunList{Items: items}, err
		}),
		jsonRoute(calls.RequestFailback, func(ctx context.Context, in calls.With[api.FailbackRequest]) (api.FailbackRun, error) {
			return b.RequestFailback(ctx, in.Body)
		}),
		jsonRoute(calls.CancelFailback, func(ctx context.Context, in calls.With[api.FailbackCancel]) (api.FailbackRun, error) {
			return b.CancelFailback(ctx, in.Body)
		}),
	}
}
