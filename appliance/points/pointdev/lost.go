package pointdev

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/replicate/rpc"
)

// LostRanges returns the first ranges of a volume at a point that are known to have no good copy,
// in address order. Damage that no scrub has found yet is not included.
func LostRanges(ctx context.Context, calls rpc.ProviderClient, point *rpc.Point, volume []byte) ([]api.Range, error) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	r, err := calls.PointExtents(ctx, &rpc.PointExtentsRequest{Point: point, Volume: volume, Lost: true})
	var lost []api.Range
	for _, x := range r.GetLost() {
		lost = append(lost, api.Range{Off: x.GetOffset(), Len: x.GetLength()})
	}
	return lost, apierr.FromCluster(err)
}
