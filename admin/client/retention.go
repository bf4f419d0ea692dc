package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Retention returns the retention rule of a group.
func (c *Client) Retention(ctx context.Context, group string) (api.RetentionPlan, error) {
	return Do(ctx, c, calls.GetRetention, calls.OfGroup{Group: group})
}

// SetRetention replaces the retention rule or, in a dry run, lists the points that it would delete.
func (c *Client) SetRetention(ctx context.Context, group string, in api.RetentionSet) (api.RetentionPlan, error) {
	return Do(ctx, c, calls.SetRetention, calls.ToGroup[api.RetentionSet]{Group: group, Body: in})
}

// Quota returns a group's quota and usage at the provider.
func (c *Client) Quota(ctx context.Context, group string) (api.Quota, error) {
	return Do(ctx, c, calls.GetQuota, calls.OfGroup{Group: group})
}

// SetQuota replaces the quota of a group.
func (c *Client) SetQuota(ctx context.Context, group string, in api.QuotaSet) (api.Quota, error) {
	return Do(ctx, c, calls.SetQuota, calls.ToGroup[api.QuotaSet]{Group: group, Body: in})
}

// Lock returns the retention lock of a group.
func (c *Client) Lock(ctx context.Context, group string) (api.Lock, error) {
	return Do(ctx, c, calls.GetLock, calls.OfGroup{Group: group})
}

// ThinPoints deletes all but one of a group's recovery points of each day.
func (c *Client) ThinPoints(ctx context.Context, group string, in api.ThinRequest) (api.Thinned, error) {
	return Do(ctx, c, calls.ThinPoints, calls.ToGroup[api.ThinRequest]{Group: group, Body: in})
}

// SetLock replaces the lock of a group.
func (c *Client) SetLock(ctx context.Context, group string, in api.LockSet) (api.Lock, error) {
	return Do(ctx, c, calls.SetLock, calls.ToGroup[api.LockSet]{Group: group, Body: in})
}

// Pins lists the pins, which protect recovery points from retention.
func (c *Client) Pins(ctx context.Context) ([]api.Pin, error) {
	v, err := Do(ctx, c, calls.ListPins, calls.None{})
	return v.Items, err
}

// ReleasePin releases a pin whose clone or reader is lost.
func (c *Client) ReleasePin(ctx context.Context, id string) error {
	_, err := Do(ctx, c, calls.ReleasePin, calls.OfPin{Pin: id})
	return err
}
