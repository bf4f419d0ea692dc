package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// FindPoint returns the newest point of a group that has the name, or the end, given. Of points with the same end a locked one goes first.
func FindPoint(ctx context.Context, calls rpc.ProviderClient, group []byte, point string) (*rpc.PointInfo, error) {
	p, _, err := FindPointAndHead(ctx, calls, group, point)
	return p, err
}

// NewestAt calls the newest point with an end, also where an earlier timeline has a locked one with the same. A name stays as it is.
func NewestAt(point string) string {
	if _, err := strconv.ParseUint(point, 10, 64); err != nil {
		return point
	}
	return "0" + point
}

// ByEnd returns the digits by which findPoint finds p.
func ByEnd(ctx context.Context, calls rpc.ProviderClient, p *rpc.Point) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	end := strconv.FormatUint(p.GetEnd(), 10)
	first, err := FindPoint(ctx, calls, p.GetGroup(), end)
	if err == nil && !proto.Equal(first.GetPoint(), p) {
		end = NewestAt(end)
	}
	return end, err
}

// FindPointAndHead is findPoint, and tells whether the point is the head.
func FindPointAndHead(ctx context.Context, calls rpc.ProviderClient, group []byte, point string) (p *rpc.PointInfo, head bool, err error) {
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

// pickPoint returns the newest of points, oldest first, that has the name, or the end, given; and whether it is the head.
func pickPoint(points []*rpc.PointInfo, point string) (p *rpc.PointInfo, head bool, err error) {
	end, noEnd := strconv.ParseUint(point, 10, 64)
	for i := len(points) - 1; i >= 0; i-- {
		if points[i].GetName() == point || noEnd == nil && points[i].GetPoint().GetEnd() == end {
			return points[i], i == len(points)-1, nil
		}
	}
	return nil, false, fmt.Errorf("%w: point %q", api.ErrNotFound, point)
}

// pointPage is a part of the points of a group, newest first.
type pointPage struct {
	Points []*rpc.PointInfo
	Newest uint64 // number of the group's newest point
	More   bool   // there are older ones
}

// PointsBefore returns the newest points of a group whose numbers are below before, 0 for all: at most limit, and not more than fit into
// an answer.
func PointsBefore(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, before uint64, limit int, brief bool) (pointPage, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	r, err := calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Limit: uint32(limit), Before: before, Brief: brief, Paged: true})
	if err != nil {
		return pointPage{}, err
	}
	out := pointPage{Points: r.GetPoints(), Newest: r.GetNewest(), More: r.GetMore()}
	if n := len(out.Points); out.Newest == 0 && n > 0 && before != 0 { // a node of an older build: the newest ones, whatever before says
		if r, err = calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:]}); err != nil {
			return pointPage{}, err
		}
		out.Points = slices.DeleteFunc(r.GetPoints(), func(p *rpc.PointInfo) bool { return p.GetNumber() >= before })
		out.More = len(out.Points) > limit
		out.Points = out.Points[max(0, len(out.Points)-limit):]
	} else if out.Newest == 0 && n > 0 {
		out.Newest, out.More = out.Points[n-1].GetNumber(), n == limit
	}
	slices.Reverse(out.Points)
	return out, nil
}

// PointsMax is how many points are asked for at a time.
const PointsMax = 1000
