package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Pair returns the state of the pair that the gateway belongs to.
func (c *Client) Pair(ctx context.Context) (api.Pair, error) {
	return Do(ctx, c, calls.GetPair, calls.None{})
}
