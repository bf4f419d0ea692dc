package raftstore

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// cloneService brings calls about clones to the node that they name, and there to Options.Clones.
type cloneService struct {
	rpc.UnsafeClonesServer
	raft   *consensus.Server
	peers  *port.Peers
	clones Clones
}

// Clones serves points of the cluster for writing at this node.
type Clones interface {
	ServeClone(ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error)
	FindClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error)
	FillClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error)
	DeleteClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.DeleteCloneReply, error)
}

// CloneAccess is Clones that follow the access rules of their volumes.
type CloneAccess interface {
	SetAccess(ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error)
}

// SetAccess implements rpc.ClonesServer.
func (s *cloneService) SetAccess(ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error) {
	return atNode(ctx, s, r, func(c Clones, ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error) {
		if a, ok := c.(CloneAccess); ok {
			return a.SetAccess(ctx, r)
		}
		return nil, fmt.Errorf("%w: node %s keeps no access rules", rpc.ErrBadRequest, s.raft.Name())
	}, rpc.ClonesClient.SetAccess)
}

// ServeClone implements rpc.ClonesServer.
func (s *cloneService) ServeClone(ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Clones.ServeClone, rpc.ClonesClient.ServeClone)
}

// FindClone implements rpc.ClonesServer.
func (s *cloneService) FindClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Clones.FindClone, rpc.ClonesClient.FindClone)
}

// FillClone implements rpc.ClonesServer.
func (s *cloneService) FillClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Clones.FillClone, rpc.ClonesClient.FillClone)
}

// DeleteClone implements rpc.ClonesServer.
func (s *cloneService) DeleteClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.DeleteCloneReply, error) {
	return atNode(ctx, s, r, Clones.DeleteClone, rpc.ClonesClient.DeleteClone)
}

// atNode has a call answered by the node that it names: this one, or one that it is passed on to.
func atNode[Req interface{ GetNode() string }, Rep any](ctx context.Context, s *cloneService, r Req,
	here func(Clones, context.Context, Req) (Rep, error),
	there func(rpc.ClonesClient, context.Context, Req, ...grpc.CallOption) (Rep, error)) (Rep, error) {
	var none Rep
	name := r.GetNode()
	if name == "" || name == s.raft.Name() {
		if s.clones == nil {
			return none, fmt.Errorf("%w: node %s serves no clones", rpc.ErrBadRequest, s.raft.Name())
		}
		return here(s.clones, ctx, r)
	}
	if port.Forwarded(ctx) {
		return none, fmt.Errorf("%w: node %s was asked for a clone of node %s", rpc.ErrUnknown, s.raft.Name(), name)
	}
	node, err := s.raft.Node(name)
	if err != nil {
		return none, err
	}
	return port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (Rep, error) {
		return there(rpc.NewClonesClient(cc), ctx, r)
	})
}
