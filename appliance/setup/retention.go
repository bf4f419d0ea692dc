package setup

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/setup/service"
)

// setMinimumRetention protects the history of a new cluster before any gateway joins it. It leaves
// a cluster alone that has groups or a minimum retention.
func (p *planner) setMinimumRetention() {
	p.add(func(ctx context.Context) error { return atNode(ctx, service.Provider.Data(), ensureMinimumRetention) },
		"If the cluster is new, keep recovery points for at least %d days, so that no source host can delete them.", api.DefaultMinimumDays)
}

func ensureMinimumRetention(ctx context.Context, node *client.Client) error {
	placement, err := client.Do(ctx, node, calls.GetPlacement, calls.None{})
	if err != nil || placement.Groups > 0 {
		return err
	}
	if m, err := client.Do(ctx, node, calls.GetMinimumRetention, calls.None{}); err != nil || m.Days > 0 {
		return err
	}
	in := calls.With[api.MinimumRetentionSet]{Body: api.MinimumRetentionSet{Days: api.DefaultMinimumDays}}
	_, err = client.Do(ctx, node, calls.SetMinimumRetention, in)
	return err
}
