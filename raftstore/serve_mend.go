package raftstore

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"google.golang.org/grpc"
)

// Mend implements rpc.PointsServer.
func (s *server) Mend(ctx context.Context, r *rpc.MendRequest) (*rpc.MendReply, error) {
	g, err := rpc.ToUUID(r.GetGroup())
	if err != nil {
		return nil, fmt.Errorf("group: %w", err)
	}
	v, err := rpc.ToUUID(r.GetVolume())
	if err != nil {
		return nil, fmt.Errorf("volume: %w", err)
	}
	group := ident.GroupID{UUID: g}
	if err := s.ownGroup(ctx, group); err != nil {
		return nil, err
	}
	if lockDays(s.fsm, group) > 0 { // content is taken by a leaf of 64 bits, for which other content can be made up
		return nil, fmt.Errorf("%w: the group is locked, and is mended from other nodes only; to trust the gateway, take the lock away meanwhile", rpc.ErrInUse)
	}
	if r.GetNode() != s.opt.Name {
		if forwarded(ctx) {
			return nil, fmt.Errorf("%w: this is node %s, not %s", rpc.ErrUnknown, s.opt.Name, r.GetNode())
		}
		node, err := s.node(r.GetNode())
		if err != nil {
			return nil, err
		}
		return call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.MendReply, error) {
			return rpc.NewPointsClient(cc).Mend(ctx, r)
		})
	}
	n, left, err := s.copies.Mend(ctx, group, ident.VolumeID{UUID: v}, r.GetOffset(), r.GetData())
	if err != nil {
		return nil, err
	}
	if n > 0 {
		s.log.Warn("stored content was damaged and is mended from the gateway", "group", group, "volume", v, "offset", r.GetOffset(), "bytes", n)
	}
	out := &rpc.MendReply{Mended: n}
	for _, d := range left {
		out.Damages = append(out.Damages, s.fromDamage(d))
	}
	return out, nil
}

// ownGroup refuses who is not the gateway that may commit to the group, nor a node that has looked.
func (s *server) ownGroup(ctx context.Context, id ident.GroupID) error {
	who := caller(ctx)
	if who.role == roleNode && forwarded(ctx) {
		return nil
	}
	g, err := try(s.fsm, func(st *meta.State) (meta.Group, error) { return st.Group(id) })
	if err != nil {
		return err
	}
	if who.role != roleGateway || who.name != g.GatewayName {
		return fmt.Errorf("%w: group %s is of gateway %s, the caller is %s %s", rpc.ErrBadRequest, id, g.GatewayName, who.role, who.name)
	}
	return nil
}
