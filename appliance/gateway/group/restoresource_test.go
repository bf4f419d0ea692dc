package group

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/rpc"
)

// startingNode gives its replies in order.
type startingNode struct {
	rpc.ProviderClient
	replies []*rpc.StatusReply
}

func (n *startingNode) Status(context.Context, *rpc.StatusRequest, ...grpc.CallOption) (*rpc.StatusReply, error) {
	reply := n.replies[0]
	n.replies = n.replies[1:]
	return reply, nil
}

func TestRestoreWaitsForANodeThatHasJustStarted(t *testing.T) {
	node := &startingNode{replies: []*rpc.StatusReply{
		{Node: "p1"},
		{Node: "p1", Leader: "p1"},
		{Node: "p1", Leader: "p1", Clock: 1, Groups: []*rpc.GroupStatus{{Name: "main"}}},
	}}

	st, err := statusAfterStart(t.Context(), node)
	if err != nil || len(st.GetGroups()) != 1 {
		t.Errorf("the status is %v, with the error %v", st, err)
	}
}
