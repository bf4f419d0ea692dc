package client

import (
	"context"
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Lock returns the retention lock of a group.
func (c *Client) Lock(ctx context.Context, group string) (api.Lock, error) {
	var l api.Lock
	err := c.call(ctx, http.MethodGet, root+"/groups/"+segment(group)+"/lock", nil, &l)
	return l, err
}

// SetLock replaces the lock of a group.
func (c *Client) SetLock(ctx context.Context, group string, in api.LockSet) (api.Lock, error) {
	var l api.Lock
	err := c.call(ctx, http.MethodPut, root+"/groups/"+segment(group)+"/lock", in, &l)
	return l, err
}
