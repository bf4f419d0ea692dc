package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Failovers(context.Context) ([]api.Failover, error) {
	if f.failovers != nil {
		return f.failovers, nil
	}

	return []api.Failover{
		{Name: "a/main", ID: "a", Gateway: "a", State: api.FailoverStandby, Lacking: []string{"web"}},
		{Name: "b/main", ID: "b", Gateway: "b", State: api.FailoverFenced},
		{
			Name:    "c/main",
			ID:      "c",
			Gateway: "c",
			State:   api.FailoverDone,
			Disks:   []api.Disk{{Volume: "web", Place: "/my disk"}},
		},
	}, nil
}
