package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Failovers(context.Context) ([]api.Failover, error) { return nil, nil }

func (f *fake) Failover(_ context.Context, in api.FailoverRequest, _ func(api.Progress)) (api.Failover, error) {
	return api.Failover{Name: in.Group, State: api.FailoverDone, Contact: "moved"}, nil
}

func (f *fake) FailoverGroups(_ context.Context, in api.FailoverGroupsRequest, _ func(api.Progress)) (out []api.Failover, _ error) {
	for _, name := range in.Groups {
		out = append(out, api.Failover{Name: name, State: api.FailoverDone, Contact: "moved"})
	}
	return out, nil
}
