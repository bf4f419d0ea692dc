package cluster

import (
	"context"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// RecoveryPointsBefore is PointsBefore without the steps of a first sync or a first copy, from
// which nothing can be recovered. The page is empty only if there is no older recovery point.
func RecoveryPointsBefore(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, before uint64, limit int) (pointPage, error) {
	for ask := limit; ; ask = PointsMax {
		page, err := PointsBefore(ctx, calls, id, before, ask, false)
		if err != nil || len(page.Points) == 0 {
			return page, err
		}

		before = page.Points[len(page.Points)-1].GetNumber()
		page.Points = slices.DeleteFunc(page.Points, func(p *rpc.PointInfo) bool { return rpc.AllPartial(p.GetVolumes()) })
		if limit > 0 && len(page.Points) > limit {
			page.Points, page.More = page.Points[:limit], true
		}
		if len(page.Points) > 0 || !page.More {
			return page, nil
		}
	}
}
