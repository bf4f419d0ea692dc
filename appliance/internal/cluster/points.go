package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// FindPoint returns the newest point of a group that has the given name or end sequence number.
// Among points with the same end, a locked one takes precedence. A result of ExactLabel finds
// only its own point.
func FindPoint(ctx context.Context, calls rpc.ProviderClient, group []byte, point string) (*rpc.PointInfo, error) {
	p, _, err := FindPointAndHead(ctx, calls, group, point)
	return p, err
}

// NewestPoint returns the head of a group, whatever its snapshots are called.
func NewestPoint(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID) (*rpc.PointInfo, error) {
	r, err := calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Limit: 1})
	if n := len(r.GetPoints()); n > 0 {
		return r.GetPoints()[n-1], nil
	}
	return nil, cmp.Or(apierr.FromCluster(err), fmt.Errorf("%w: the group has no recovery point yet", api.ErrNotFound))
}

// FindPointOrLatest is like FindPoint, but api.LatestPoint selects the newest readable point unless
// a snapshot has that name. It is for an operator's choice of the point to start from, and refuses
// one that cannot be read.
func FindPointOrLatest(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, point string) (*rpc.PointInfo, error) {
	p, err := FindPoint(ctx, calls, id.UUID[:], point)
	if errors.Is(err, api.ErrNotFound) && point == api.LatestPoint {
		return NewestReadablePoint(ctx, calls, id)
	}
	if errors.Is(err, api.ErrNotFound) {
		return nil, pointtime.WithExamples(err)
	}
	return p, cmp.Or(err, CheckReadable(p))
}

// PointLabel names p in an event: "point 4", or "snapshot nightly (point 4)".
func PointLabel(p *rpc.PointInfo) string {
	if p.GetName() == "" {
		return fmt.Sprintf("point %d", p.GetPoint().GetEnd())
	}
	return fmt.Sprintf("snapshot %s (point %d)", p.GetName(), p.GetPoint().GetEnd())
}

// NewestAt turns an end sequence number into the form that selects the newest point with that end,
// even if an earlier timeline has a locked point with the same end. A name is returned unchanged.
func NewestAt(point string) string {
	if _, err := strconv.ParseUint(point, 10, 64); err != nil {
		return point
	}
	return "0" + point
}

// ExactLabel returns the text with which FindPoint finds exactly p.
func ExactLabel(p *rpc.Point) string { return describe.RPCPoint(p).ExactLabel() }

// FindPointAndHead is FindPoint, and also reports whether the point is the group's newest.
func FindPointAndHead(ctx context.Context, calls rpc.ProviderClient, group []byte, point string) (p *rpc.PointInfo, head bool, err error) {
	if end, digest, exact := api.ParseExactLabel(point); exact {
		return findByDigest(ctx, calls, group, end, digest)
	}

	r, err := calls.Points(ctx, &rpc.PointsRequest{Group: group, Called: point, Paged: true})
	if err != nil {
		return nil, false, apierr.FromCluster(err)
	}
	p, head, err = pickPoint(r.GetPoints(), point)
	if newest := r.GetNewest(); newest != 0 {
		head = p.GetNumber() == newest
	}
	return p, head, err
}

// pickPoint returns the newest of points that has the given name or end, and whether it is the last
// in the list. points is ordered oldest first.
func pickPoint(points []*rpc.PointInfo, point string) (p *rpc.PointInfo, head bool, err error) {
	end, noEnd := strconv.ParseUint(point, 10, 64)
	for i := len(points) - 1; i >= 0; i-- {
		if points[i].GetName() == point || noEnd == nil && points[i].GetPoint().GetEnd() == end {
			return points[i], i == len(points)-1, nil
		}
	}
	return nil, false, pointtime.NotFound(point)
}

// pointPage is one page of a group's points, newest first.
type pointPage struct {
	Points []*rpc.PointInfo
	Newest uint64 // number of the group's newest point
	More   bool   // older points exist
}

// PointsBefore returns a group's newest points with a number below before, or the newest of all if
// before is 0. It returns at most limit points, and no more than fit into one reply.
func PointsBefore(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, before uint64, limit int, brief bool) (pointPage, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	r, err := calls.Points(ctx, &rpc.PointsRequest{
		Group:  id.UUID[:],
		Limit:  uint32(limit),
		Before: before,
		Brief:  brief,
		Paged:  true,
	})
	if err != nil {
		return pointPage{}, err
	}

	out := pointPage{Points: r.GetPoints(), Newest: r.GetNewest(), More: r.GetMore()}
	slices.Reverse(out.Points)
	return out, nil
}

// PointsMax is the number of points that one request asks for.
const PointsMax = 1000
