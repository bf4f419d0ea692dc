package appliance

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"google.golang.org/protobuf/proto"
)

// findPoint returns the newest point of a group that has the name, or the end, given. Of points with the same end a locked one goes first.
func findPoint(ctx context.Context, calls rpc.ProviderClient, group []byte, point string) (*rpc.PointInfo, error) {
	p, _, err := lookPoint(ctx, calls, group, point)
	return p, err
}

// newestAt calls the newest point with an end, also where an earlier timeline has a locked one with the same. A name stays as it is.
func newestAt(point string) string {
	if _, err := strconv.ParseUint(point, 10, 64); err != nil {
		return point
	}
	return "0" + point
}

// byEnd returns the digits by which findPoint finds p.
func byEnd(ctx context.Context, calls rpc.ProviderClient, p *rpc.Point) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	end := strconv.FormatUint(p.GetEnd(), 10)
	first, err := findPoint(ctx, calls, p.GetGroup(), end)
	if err == nil && !proto.Equal(first.GetPoint(), p) {
		end = newestAt(end)
	}
	return end, err
}

// lookPoint is findPoint, and tells whether the point is the head.
func lookPoint(ctx context.Context, calls rpc.ProviderClient, group []byte, point string) (p *rpc.PointInfo, head bool, err error) {
	r, err := calls.Points(ctx, &rpc.PointsRequest{Group: group, Called: point, Paged: true})
	if err != nil {
		return nil, false, clusterError(err)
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
	points []*rpc.PointInfo
	newest uint64 // number of the group's newest point
	more   bool   // there are older ones
}

// pointsBefore returns the newest points of a group whose numbers are below before, 0 for all: at most limit, and not more than fit into
// an answer.
func pointsBefore(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, before uint64, limit int, brief bool) (pointPage, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	r, err := calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Limit: uint32(limit), Before: before, Brief: brief, Paged: true})
	if err != nil {
		return pointPage{}, err
	}
	out := pointPage{points: r.GetPoints(), newest: r.GetNewest(), more: r.GetMore()}
	if n := len(out.points); out.newest == 0 && n > 0 && before != 0 { // a node of an older build: the newest ones, whatever before says
		if r, err = calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:]}); err != nil {
			return pointPage{}, err
		}
		out.points = slices.DeleteFunc(r.GetPoints(), func(p *rpc.PointInfo) bool { return p.GetNumber() >= before })
		out.more = len(out.points) > limit
		out.points = out.points[max(0, len(out.points)-limit):]
	} else if out.newest == 0 && n > 0 {
		out.newest, out.more = out.points[n-1].GetNumber(), n == limit
	}
	slices.Reverse(out.points)
	return out, nil
}
