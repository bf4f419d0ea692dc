package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// CreateGroup creates an empty group on a gateway.
func (c *Client) CreateGroup(ctx context.Context, in api.GroupCreate) (api.Group, error) {
	return Do(ctx, c, calls.CreateGroup, calls.With[api.GroupCreate]{Body: in})
}

// DeleteGroup removes a group from a gateway. Its recovery points stay at the provider.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	_, err := Do(ctx, c, calls.DeleteGroup, calls.OfGroup{Group: group})
	return err
}

// ChangeGroup changes the settings of a group persistently.
func (c *Client) ChangeGroup(ctx context.Context, group string, change api.GroupChange) (api.Group, error) {
	return Do(ctx, c, calls.ChangeGroup, calls.ToGroup[api.GroupChange]{Group: group, Body: change})
}

// DecideGroup sends a decision about a read-only group. The gateway reopens the group, and calls
// about it may fail in the meantime.
func (c *Client) DecideGroup(ctx context.Context, group string, act api.GroupAct) (api.GroupDecision, error) {
	return Do(ctx, c, calls.DecideGroup, calls.ToGroup[api.GroupAct]{Group: group, Body: act})
}

// SetGroupMode sets whether a flush waits for its commit, and for how long.
func (c *Client) SetGroupMode(ctx context.Context, group string, mode api.GroupMode) (api.GroupMode, error) {
	return Do(ctx, c, calls.SetGroupMode, calls.ToGroup[api.GroupMode]{Group: group, Body: mode})
}

// Lag says why a group lags.
func (c *Client) Lag(ctx context.Context, group string) (api.Lag, error) {
	return Do(ctx, c, calls.ExplainLag, calls.OfGroup{Group: group})
}
