package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// IsReadable reports whether a node has stored p, or is expected to do so soon.
func IsReadable(p *rpc.PointInfo) bool { return !p.GetLost() && !p.GetStalled() }

// CheckReadable returns api.ErrConflict unless p is readable.
func CheckReadable(p *rpc.PointInfo) error {
	if IsReadable(p) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: %s cannot be read, because no provider node could store it", api.ErrConflict, PointLabel(p)),
		"%s", api.Step("choose another point, such as "+api.LatestPoint+"; to see the cause", "weir status"))
}

// NewestReadablePoint is like NewestPoint, but skips the points that are not readable.
func NewestReadablePoint(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID) (*rpc.PointInfo, error) {
	return NewestPointWhere(ctx, calls, id, IsReadable)
}

// NewestPointWhere returns the newest point of a group that is usable, or api.ErrNotFound.
func NewestPointWhere(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, usable func(*rpc.PointInfo) bool) (*rpc.PointInfo, error) {
	var before uint64
	for limit := 1; ; limit = PointsMax {
		page, err := PointsBefore(ctx, calls, id, before, limit, false)
		if err != nil {
			return nil, apierr.FromCluster(err)
		}
		if i := slices.IndexFunc(page.Points, usable); i >= 0 {
			return page.Points[i], nil
		}
		if !page.More || len(page.Points) == 0 {
			return nil, fmt.Errorf("%w: the group has no recovery point yet that can be read", api.ErrNotFound)
		}
		before = page.Points[len(page.Points)-1].GetNumber()
	}
}
