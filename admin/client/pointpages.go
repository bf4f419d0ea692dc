package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// SnapshotsBefore returns one page of the points of a group, newest first: at most limit, with numbers below before unless that is 0.
// more tells that there are older ones.
func (c *Client) SnapshotsBefore(ctx context.Context, group string, before uint64, limit int) (list []api.Snapshot, more bool, err error) {
	path := fmt.Sprintf("%s/groups/%s/snapshots?limit=%d", root, segment(group), min(limit, pageMax))
	if before != 0 {
		path += fmt.Sprintf("&cursor=%d", before)
	}
	var v api.SnapshotList
	err = c.call(ctx, http.MethodGet, path, nil, &v)
	return v.Items, v.Next != "", err
}
