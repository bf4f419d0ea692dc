package lookup

import (
	"cmp"
	"context"
	"math"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// DefaultBudget is the default budget of a list, in points times volumes.
const DefaultBudget = 250_000

// PointQuery says which points of a group are listed.
type PointQuery struct {
	Limit  uint32 // points; 0: as many as budget allows
	Budget int    // points × volumes
	Before uint64 // a point's number; 0: from the newest on
}

// Fetch returns the points of a group, and whether there are older ones.
func (l PointQuery) Fetch(ctx context.Context, d *client.Client, group string) (all []api.Snapshot, more bool, err error) {
	limit := cmp.Or(int(l.Limit), math.MaxInt)
	for more = true; more && len(all) < limit && (l.Limit > 0 || l.Budget > 0); {
		var page []api.Snapshot
		if page, more, err = d.SnapshotsBefore(ctx, group, l.Before, limit-len(all)); err != nil || len(page) == 0 {
			return all, false, err
		}
		for _, p := range page {
			all, l.Before, l.Budget = append(all, p), p.Number, l.Budget-max(1, len(p.Volumes))
		}
	}
	return all, more, nil
}
