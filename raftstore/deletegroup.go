package raftstore

import (
	"context"

	"github.com/weirstor/weir/replicate/rpc"
)

// DeleteGroup implements rpc.ProviderServer.
func (s *sessionService) DeleteGroup(ctx context.Context, r *rpc.DeleteGroupRequest) (*rpc.DeleteGroupReply, error) {
	return rpc.UnimplementedProviderServer{}.DeleteGroup(ctx, r)
}
