package appliance

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// namesakes is a provider whose groups and points can be mistaken for each other.
type namesakes struct {
	rpc.ProviderClient
	groups []*rpc.GroupStatus
}

func (n namesakes) Status(context.Context, *rpc.StatusRequest, ...grpc.CallOption) (*rpc.StatusReply, error) {
	return &rpc.StatusReply{Groups: n.groups}, nil
}

// pointsByEnd is a provider that has points with the same end on different timelines.
type pointsByEnd struct {
	rpc.ProviderClient
	points map[string]*rpc.Point
}

func (n pointsByEnd) Points(_ context.Context, r *rpc.PointsRequest, _ ...grpc.CallOption) (*rpc.PointsReply, error) {
	return &rpc.PointsReply{Points: []*rpc.PointInfo{{Point: n.points[r.GetCalled()]}}}, nil
}

func TestUUIDGoesBeforeAGroupsName(t *testing.T) {
	want, other := ident.NewUUID(), ident.NewUUID()
	decoy := &rpc.GroupStatus{Group: other[:], Name: want.String()}
	s := &groupSet{proc: &process{role: api.RoleProvider}, cluster: &cluster{calls: namesakes{groups: []*rpc.GroupStatus{decoy, {Group: want[:], Name: "main"}, decoy}}}}
	if id, _, err := s.id(t.Context(), want.String()); err != nil || id.UUID != want {
		t.Errorf("found %s, %v", id, err)
	}
}

func TestGroupsOfOneNameAreToldApart(t *testing.T) {
	deleted, again := ident.NewUUID(), ident.NewUUID()
	groups := []*rpc.GroupStatus{{Group: deleted[:], GatewayName: "gw", Name: "shop"}, {Group: again[:], GatewayName: "gw", Name: "shop", Volumes: []*rpc.VolumeState{{}}}}
	s := &groupSet{proc: &process{role: api.RoleProvider}, cluster: &cluster{calls: namesakes{groups: groups}}}
	if _, _, err := s.id(t.Context(), "gw/shop"); err == nil || !strings.Contains(api.ProblemOf(err).Action, again.String()+" is gw/shop, volumes: 1") {
		t.Errorf("%v", err)
	}
}

func TestPointsWithOneEndAreToldApart(t *testing.T) {
	calls := pointsByEnd{points: map[string]*rpc.Point{"7": {Timeline: []byte{1}, End: 7}, "07": {Timeline: []byte{2}, End: 7}}}
	for _, want := range calls.points {
		end, err := byEnd(t.Context(), calls, want)
		if err != nil {
			t.Fatal(err)
		}
		if p, err := findPoint(t.Context(), calls, nil, end); err != nil || p.GetPoint() != want {
			t.Errorf("%s is %v, %v", end, p, err)
		}
	}
}
