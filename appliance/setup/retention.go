package setup

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// setMinimumRetention protects the history of a new cluster before any gateway joins it.
func (p *planner) setMinimumRetention() {
	in := calls.With[api.MinimumRetentionSet]{Body: api.MinimumRetentionSet{Days: api.DefaultMinimumDays}}
	p.add(func(ctx context.Context) error {
		return atNode(ctx, func(ctx context.Context, node *client.Client) error {
			_, err := client.Do(ctx, node, calls.SetMinimumRetention, in)
			return err
		})
	}, "Keep recovery points for at least %d days, so that no source host can delete them.", in.Body.Days)
}
