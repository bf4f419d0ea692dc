package group

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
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

func TestUUIDGoesBeforeAGroupsName(t *testing.T) {
	want, other := ident.NewUUID(), ident.NewUUID()
	decoy := &rpc.GroupStatus{Group: other[:], Name: want.String()}
	s := &Set{Proc: &daemon.Process{Role: api.RoleProvider}, Cluster: &cluster.Client{Records: cluster.Records{Calls: namesakes{groups: []*rpc.GroupStatus{decoy, {Group: want[:], Name: "main"}, decoy}}}}}
	if id, _, err := s.ID(t.Context(), want.String()); err != nil || id.UUID != want {
		t.Errorf("found %s, %v", id, err)
	}
}

func TestGroupsOfOneNameAreToldApart(t *testing.T) {
	deleted, again := ident.NewUUID(), ident.NewUUID()
	groups := []*rpc.GroupStatus{{
		Group:       deleted[:],
		GatewayName: "gw",
		Name:        "shop",
	}, {
		Group:       again[:],
		GatewayName: "gw",
		Name:        "shop",
		Volumes:     []*rpc.VolumeState{{}},
	}}

	s := &Set{Proc: &daemon.Process{Role: api.RoleProvider}, Cluster: &cluster.Client{Records: cluster.Records{Calls: namesakes{groups: groups}}}}
	if _, _, err := s.ID(t.Context(), "gw/shop"); err == nil || !strings.Contains(api.ProblemOf(err).Action, again.String()+" is gw/shop, volumes: 1") {
		t.Errorf("%v", err)
	}
}
