package lookup

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// ExactLabel returns the text under which the API finds exactly p in its group.
func ExactLabel(ctx context.Context, d *client.Client, p api.Snapshot) (string, error) {
	return exactLabel(ctx, d, p.GroupID, p)
}
