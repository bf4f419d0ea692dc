package cluster

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// namesakes is a provider whose points all have the same end, on different timelines.
type namesakes struct {
	rpc.ProviderClient
	points []*rpc.PointInfo
}

func (n namesakes) Points(_ context.Context, r *rpc.PointsRequest, _ ...grpc.CallOption) (*rpc.PointsReply, error) {
	reply := &rpc.PointsReply{Points: append([]*rpc.PointInfo(nil), n.points...), Newest: uint64(len(n.points))}
	if r.GetCalled() != "" {
		reply.Points = reply.Points[len(n.points)-1:]
	}
	return reply, nil
}

func namesake(n byte) *rpc.PointInfo {
	id := bytes.Repeat([]byte{n}, 32)
	return &rpc.PointInfo{Number: uint64(n), Point: &rpc.Point{Group: id[:16], Timeline: id[:16], End: 7, Digest: id}}
}

func TestPointsWithOneEndAreToldApart(t *testing.T) {
	calls := namesakes{points: []*rpc.PointInfo{namesake(1), namesake(2), namesake(3)}}
	group := calls.points[0].Point.Group
	for _, want := range calls.points {
		label := ExactLabel(want.Point)
		p, head, err := FindPointAndHead(t.Context(), calls, group, label)
		if err != nil || p != want || head != (want.Number == 3) {
			t.Errorf("%s is %v, head %v, %v", label, p, head, err)
		}
	}

	if p, err := FindPoint(t.Context(), calls, group, ExactLabel(namesake(4).Point)); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the label of a deleted point selects %v, %v", p, err)
	}
}
