package points

import (
	"context"
	"errors"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// PointOutline implements admin.Snapshots.
func (s *Catalog) PointOutline(ctx context.Context, group string) (out api.PointOutline, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return out, err
	}
	r, err := c.Calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Outline: true, Brief: true, Paged: true})
	if s.proc.HasGateway() && errors.Is(err, rpc.ErrUnknown) {
		return out, nil // the first term of the group has not begun yet
	}
	if err != nil {
		return out, apierr.FromCluster(err)
	}
	for _, p := range slices.Backward(r.GetPoints()) {
		out.Points = append(out.Points, describe.Snapshot(name, p, len(out.Points) == 0))
		if p.GetName() != "" {
			out.Named++
		}
	}
	// A node of an earlier build does not count: it sends all points.
	out.All, out.Named = max(len(out.Points), int(r.GetKept())), max(out.Named, int(r.GetNamed()))
	return out, nil
}
