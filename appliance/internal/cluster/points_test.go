package cluster

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/rpc"
)

// pointsByEnd is a provider that has points with the same end on different timelines.
type pointsByEnd struct {
	rpc.ProviderClient
	points map[string]*rpc.Point
}

func (n pointsByEnd) Points(_ context.Context, r *rpc.PointsRequest, _ ...grpc.CallOption) (*rpc.PointsReply, error) {
	return &rpc.PointsReply{Points: []*rpc.PointInfo{{Point: n.points[r.GetCalled()]}}}, nil
}

func TestPointsWithOneEndAreToldApart(t *testing.T) {
	calls := pointsByEnd{points: map[string]*rpc.Point{"7": {Timeline: []byte{1}, End: 7}, "07": {Timeline: []byte{2}, End: 7}}}
	for _, want := range calls.points {
		end, err := ByEnd(t.Context(), calls, want)
		if err != nil {
			t.Fatal(err)
		}
		if p, err := FindPoint(t.Context(), calls, nil, end); err != nil || p.GetPoint() != want {
			t.Errorf("%s is %v, %v", end, p, err)
		}
	}
}
