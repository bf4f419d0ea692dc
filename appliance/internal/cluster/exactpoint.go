package cluster

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// FindExactPoint is like FindPoint. If digest is not empty, the point must also have that digest,
// in the form of api.Point, because points on different timelines can have the same end.
func FindExactPoint(ctx context.Context, calls rpc.ProviderClient, id ident.GroupID, point, digest string) (*rpc.PointInfo, error) {
	for _, label := range []string{point, NewestAt(point)} {
		p, err := FindPoint(ctx, calls, id.UUID[:], label)
		if err != nil || digest == "" || describe.RPCPoint(p.GetPoint()).Digest == digest {
			return p, err
		}
	}
	return nil, fmt.Errorf("%w: point %q with the digest %s", api.ErrNotFound, point, digest)
}
