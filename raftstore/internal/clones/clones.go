package clones

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// Service forwards each call about a clone to the node that the call names, and there to the
// Server.
type Service struct {
	rpc.UnsafeClonesServer
	raft   *consensus.Server
	peers  *port.Peers
	server Server
	store  *store.Store
}

// New returns a Service. server is nil if this node serves no clones.
func New(raft *consensus.Server, peers *port.Peers, server Server, st *store.Store) *Service {
	return &Service{raft: raft, peers: peers, server: server, store: st}
}

// Server serves writable clones of points at this node.
type Server interface {
	ServeClone(ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error)
	FindClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error)
	FillClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error)
	DeleteClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.DeleteCloneReply, error)
}

// AccessSetter is implemented by a Server that enforces the access rules of its volumes.
type AccessSetter interface {
	SetAccess(ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error)
	GroupSettings(ctx context.Context, r *rpc.GroupSettingsRequest) (*rpc.GroupSettingsReply, error)
}

// SetAccess implements rpc.ClonesServer.
func (s *Service) SetAccess(ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error) {
	return atNode(ctx, s, r, func(c Server, ctx context.Context, r *rpc.SetAccessRequest) (*rpc.SetAccessReply, error) {
		if a, ok := c.(AccessSetter); ok {
			return a.SetAccess(ctx, r)
		}
		return nil, fmt.Errorf("%w: node %s keeps no access rules", rpc.ErrBadRequest, s.raft.Name())
	}, rpc.ClonesClient.SetAccess)
}

// GroupSettings implements rpc.ClonesServer.
func (s *Service) GroupSettings(ctx context.Context, r *rpc.GroupSettingsRequest) (*rpc.GroupSettingsReply, error) {
	return atNode(ctx, s, r, func(c Server, ctx context.Context, r *rpc.GroupSettingsRequest) (*rpc.GroupSettingsReply, error) {
		if a, ok := c.(AccessSetter); ok {
			return a.GroupSettings(ctx, r)
		}
		return &rpc.GroupSettingsReply{}, nil
	}, rpc.ClonesClient.GroupSettings)
}

// ServeClone implements rpc.ClonesServer.
func (s *Service) ServeClone(ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, s.serveHere, rpc.ClonesClient.ServeClone)
}

// serveHere serves a clone unless the group's gateway may not use one of its places, and claims the
// places.
func (s *Service) serveHere(server Server, ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error) {
	var group ident.GroupID
	eachPlace := func(do func(disk.Spec) error) (err error) {
		for _, place := range r.GetPlaces() {
			if place != "" {
				placeErr := do(disk.Spec{Group: group, Kind: disk.Raw, Place: filepath.Clean(place)})
				err = errors.Join(err, placeErr)
			}
		}
		return err
	}

	var refusal error
	if r.GetPoint() != nil {
		var err error
		if group, err = rpc.ToGroup(r.GetPoint().GetGroup()); err != nil {
			return nil, err
		}
		gateway, _ := s.store.OwnerOf(group)
		refusal = eachPlace(func(spec disk.Spec) error {
			return cmp.Or(s.store.CheckUnlisted(spec, gateway), s.store.Claims.Check(spec, false))
		})
	} else if who := port.Caller(ctx); who.Role == rights.Gateway { // a dry run, which names no group
		refusal = eachPlace(func(spec disk.Spec) error { return s.store.CheckUnlisted(spec, who.Name) })
	}
	if refusal != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrBadRequest, refusal)
	}

	clone, err := server.ServeClone(ctx, r)
	if err != nil || r.GetCheck() || r.GetPoint() == nil {
		return clone, err
	}
	return clone, eachPlace(s.store.Claims.Record)
}

// FindClone implements rpc.ClonesServer.
func (s *Service) FindClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Server.FindClone, rpc.ClonesClient.FindClone)
}

// FillClone implements rpc.ClonesServer.
func (s *Service) FillClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	return atNode(ctx, s, r, Server.FillClone, rpc.ClonesClient.FillClone)
}

// DeleteClone implements rpc.ClonesServer.
func (s *Service) DeleteClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.DeleteCloneReply, error) {
	return atNode(ctx, s, r, Server.DeleteClone, rpc.ClonesClient.DeleteClone)
}

// atNode runs here if the request names this node or none, and otherwise forwards the call with
// there.
func atNode[Req interface{ GetNode() string }, Rep any](ctx context.Context, s *Service, r Req,
	here func(Server, context.Context, Req) (Rep, error),
	there func(rpc.ClonesClient, context.Context, Req, ...grpc.CallOption) (Rep, error)) (Rep, error) {
	var none Rep
	name := r.GetNode()
	if name == "" || name == s.raft.Name() {
		if s.server == nil {
			return none, fmt.Errorf("%w: node %s serves no clones", rpc.ErrBadRequest, s.raft.Name())
		}
		return here(s.server, ctx, r)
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
