package restoregroup

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// oneGroup is a cluster that only reports the status of a group.
type oneGroup struct {
	rpc.ProviderClient
	status *rpc.GroupStatus
}

func (c oneGroup) Status(context.Context, *rpc.StatusRequest, ...grpc.CallOption) (*rpc.StatusReply, error) {
	return &rpc.StatusReply{Groups: []*rpc.GroupStatus{c.status}}, nil
}

// The decision depends on the gateway from which the group is taken, and stands after a restart.
// testdata/loss-accepted.json is a record of release 0.7.0.
func TestLossIsDecidedBeforeTheGroupIsTaken(t *testing.T) {
	var record group.Record
	fixture, err := os.ReadFile("testdata/loss-accepted.json")
	if err := errors.Join(err, json.Unmarshal(fixture, &record)); err != nil || record.LossAccepted.End != 124 {
		t.Fatalf("%+v, %v", record, err)
	}

	head, other := record.LossAccepted, ident.NewUUID()
	for name, c := range map[string]struct {
		holder  ident.UUID
		contact string
		want    ident.Point
	}{
		"online":      {other, api.GatewayHeard, ident.Point{}},
		"unknown":     {other, api.GatewayUnknown, ident.Point{}},
		"handed over": {chain.Successor(head), api.GatewayMoved, ident.Point{}},
		"unreachable": {other, api.GatewaySilent, head},
		"stopped":     {other, api.GatewayStopped, head},
		"failed over": {chain.FailedOver(head.Group), api.GatewayHeard, head},
	} {
		dir := t.TempDir()
		for _, seen := range []*rpc.GroupStatus{
			{Gateway: c.holder[:], GatewayName: "gw1", Contact: &rpc.Contact{State: c.contact}},
			{Gateway: other[:], GatewayName: "gw2", Contact: &rpc.Contact{State: api.GatewayHeard}},
		} {
			seen.Group, seen.Head = head.Group.UUID[:], rpc.FromPoint(head)
			home := mainHome(t, dir)
			home.Proc.CertName = "gw2"
			if got, err := decideLoss(t.Context(), home, oneGroup{status: seen}, head.Group); err != nil || got != c.want {
				t.Errorf("%s, at %s: %v, %v", name, seen.GatewayName, got, err)
			}
		}
	}
}
