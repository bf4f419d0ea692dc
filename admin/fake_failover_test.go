package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Failovers(context.Context) ([]api.Failover, error) { return nil, nil }

func (f *fake) Failover(_ context.Context, in api.FailoverRequest, _ func(api.Progress)) (api.Failover, error) {
	return api.Failover{Name: in.Group, State: api.FailoverDone, Contact: "moved"}, nil
}
