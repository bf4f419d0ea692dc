package appliance

import (
	"context"
	"errors"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// PointOutline implements admin.Snapshots.
func (s *points) PointOutline(ctx context.Context, group string) (out api.PointOutline, err error) {
	c, err := s.cluster.up()
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	id, name, err := s.groups.id(ctx, group)
	if err != nil {
		return out, err
	}
	r, err := c.calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Outline: true, Brief: true, Paged: true})
	if s.proc.hasGateway() && errors.Is(err, rpc.ErrUnknown) {
		return out, nil // the first term of the group has not begun yet
	}
	if err != nil {
		return out, clusterError(err)
	}
	for _, p := range slices.Backward(r.GetPoints()) {
		out.Points = append(out.Points, describeSnapshot(name, p, len(out.Points) == 0))
		if p.GetName() != "" {
			out.Named++
		}
	}
	// A node of an earlier build does not count: it sends all points.
	out.All, out.Named = max(len(out.Points), int(r.GetKept())), max(out.Named, int(r.GetNamed()))
	return out, nil
}
