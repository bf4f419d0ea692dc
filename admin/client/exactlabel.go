package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// ExactLabel returns the text under which the daemon finds exactly p. See api.LabelOf.
func (c *Client) ExactLabel(ctx context.Context, group string, p api.Snapshot) (string, error) {
	return api.LabelOf(p, func(label string) (api.Snapshot, error) { return c.Snapshot(ctx, group, label) })
}
