package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Clones lists the points that the daemon serves.
func (c *Client) Clones(ctx context.Context) ([]api.Clone, error) {
	v, err := Do(ctx, c, calls.ListClones, calls.None{})
	return v.Items, err
}

// CreateClone serves a point.
func (c *Client) CreateClone(ctx context.Context, in api.CloneCreate) (api.Clone, error) {
	return Do(ctx, c, calls.CreateClone, calls.With[api.CloneCreate]{Body: in})
}

// DeleteClone stops serving a point and removes what was written to the clone.
func (c *Client) DeleteClone(ctx context.Context, name string, force bool) error {
	_, err := Do(ctx, c, calls.DeleteClone, calls.DeleteCloneIn{Clone: name, Force: force})
	return err
}

// FillClone copies the point into the clone. report may be nil.
func (c *Client) FillClone(ctx context.Context, name string, report func(api.Progress)) (api.Clone, error) {
	return Follow(ctx, c, calls.FillClone, calls.OfClone{Clone: name}, report)
}
