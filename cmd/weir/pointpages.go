package main

import (
	"cmp"
	"context"
	"math"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// listedMax is the default budget of a list, in points times volumes.
const listedMax = 250_000

// pointList says which points of a group are listed.
type pointList struct {
	limit  uint32 // points; 0: as many as budget allows
	budget int    // points × volumes
	before uint64 // a point's number; 0: from the newest on
}

// of returns the points of a group, and whether there are older ones.
func (l pointList) of(ctx context.Context, d *client.Client, group string) (all []api.Snapshot, more bool, err error) {
	limit := cmp.Or(int(l.limit), math.MaxInt)
	for more = true; more && len(all) < limit && (l.limit > 0 || l.budget > 0); {
		var page []api.Snapshot
		if page, more, err = d.SnapshotsBefore(ctx, group, l.before, limit-len(all)); err != nil || len(page) == 0 {
			return all, false, err
		}
		for _, p := range page {
			all, l.before, l.budget = append(all, p), p.Number, l.budget-max(1, len(p.Volumes))
		}
	}
	return all, more, nil
}
