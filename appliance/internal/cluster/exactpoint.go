package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// FindExactPoint is like FindPoint. If digest is not empty, the point must also have that digest,
// in the form of api.Point, because points on different timelines can have the same end.
func FindExactPoint(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, point, digest string) (*rpc.PointInfo, error) {
	if digest == "" {
		return FindPoint(ctx, calls, id.UUID[:], point)
	}
	p, _, err := findByDigest(ctx, calls, id.UUID[:], point, digest)
	return p, err
}

// findByDigest returns the point with a label whose digest begins with the given digits, and
// whether it is the group's newest.
func findByDigest(ctx context.Context, calls rpc.ProviderClient, group []byte, label, digest string) (*rpc.PointInfo, bool, error) {
	matches := func(p *rpc.PointInfo) bool {
		return strings.HasPrefix(describe.RPCPoint(p.GetPoint()).Digest, digest)
	}

	p, head, err := FindPointAndHead(ctx, calls, group, label)
	if err != nil || matches(p) {
		return p, head, err
	}

	// A node returns only one of the points with an end, so the others must be found in the list.
	id, err := rpc.ToGroup(group)
	if err != nil {
		return nil, false, err
	}

	end := p.GetPoint().GetEnd()
	for before, more := uint64(0), true; more; {
		page, err := PointsBefore(ctx, calls, id, before, PointsMax, false)
		if err != nil {
			return nil, false, apierr.FromCluster(err)
		}

		for _, other := range page.Points {
			if other.GetPoint().GetEnd() == end && matches(other) {
				return other, other.GetNumber() == page.Newest, nil
			}
			before = other.GetNumber()
		}
		more = page.More && len(page.Points) > 0
	}

	return nil, false, fmt.Errorf("%w: point %q with the digest %s", api.ErrNotFound, label, digest)
}
