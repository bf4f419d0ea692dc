package raftstore

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/replicate/rpc"
	"google.golang.org/grpc"
)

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
func (s *server) SetAccess(ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error) {
	return atNode(ctx, s, r, func(c Clones, ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error) {
		if a, ok := c.(CloneAccess); ok {
			return a.SetAccess(ctx, r)
		}
		return nil, fmt.Errorf("%w: node %s keeps no access rules", rpc.ErrBadRequest, s.opt.Name)
	}, rpc.ClonesClient.SetAccess)
}

// ServeClone implements rpc.ClonesServer.
func (s *server) ServeClone(ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Clones.ServeClone, rpc.ClonesClient.ServeClone)
}

// FindClone implements rpc.ClonesServer.
func (s *server) FindClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Clones.FindClone, rpc.ClonesClient.FindClone)
}

// FillClone implements rpc.ClonesServer.
func (s *server) FillClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Clones.FillClone, rpc.ClonesClient.FillClone)
}

// DeleteClone implements rpc.ClonesServer.
func (s *server) DeleteClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.DeleteCloneReply, error) {
	return atNode(ctx, s, r, Clones.DeleteClone, rpc.ClonesClient.DeleteClone)
}

// atNode has a call answered by the node that it names: this one, or one that it is passed on to.
func atNode[Req interface{ GetNode() string }, Rep any](ctx context.Context, s *server, r Req,
	here func(Clones, context.Context, Req) (Rep, error),
	there func(rpc.ClonesClient, context.Context, Req, ...grpc.CallOption) (Rep, error)) (Rep, error) {
	var none Rep
	name := r.GetNode()
	if name == "" || name == s.opt.Name {
		if s.opt.Clones == nil {
			return none, fmt.Errorf("%w: node %s serves no clones", rpc.ErrBadRequest, s.opt.Name)
		}
		return here(s.opt.Clones, ctx, r)
	}
	if forwarded(ctx) {
		return none, fmt.Errorf("%w: node %s was asked for a clone of node %s", rpc.ErrUnknown, s.opt.Name, name)
	}
	node, err := s.node(name)
	if err != nil {
		return none, err
	}
	return call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (Rep, error) {
		return there(rpc.NewClonesClient(cc), ctx, r)
	})
}
