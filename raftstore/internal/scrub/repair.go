package scrub

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// Mend implements rpc.PointsServer.
func (s *Service) Mend(ctx context.Context, r *rpc.MendRequest) (*rpc.MendReply, error) {
	g, err := rpc.ToUUID(r.GetGroup())
	if err != nil {
		return nil, fmt.Errorf("group: %w", err)
	}
	v, err := rpc.ToUUID(r.GetVolume())
	if err != nil {
		return nil, fmt.Errorf("volume: %w", err)
	}
	group := ident.GroupID{UUID: g}
	if err := s.checkOwner(ctx, group); err != nil {
		return nil, err
	}
	if s.locked(group) { // content is taken by a leaf of 64 bits, for which other content can be made up
		return nil, fmt.Errorf("%w: the group is locked, and is mended from other nodes only; to trust the gateway, take the lock away meanwhile", rpc.ErrInUse)
	}
	if r.GetNode() != s.raft.Name() {
		if port.Forwarded(ctx) {
			return nil, fmt.Errorf("%w: this is node %s, not %s", rpc.ErrUnknown, s.raft.Name(), r.GetNode())
		}
		node, err := s.raft.Node(r.GetNode())
		if err != nil {
			return nil, err
		}
		return port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.MendReply, error) {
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

// checkOwner refuses who is not the gateway that may commit to the group, nor a node that has looked.
func (s *Service) checkOwner(ctx context.Context, id ident.GroupID) error {
	who := port.Caller(ctx)
	if who.Role == rights.Node && port.Forwarded(ctx) {
		return nil
	}
	g, err := consensus.Try(s.raft, func(st *meta.State) (meta.Group, error) { return st.Group(id) })
	if err != nil {
		return err
	}
	if who.Role != rights.Gateway || who.Name != g.GatewayName {
		return fmt.Errorf("%w: group %s is of gateway %s, the caller is %s %s", rpc.ErrBadRequest, id, g.GatewayName, who.Role, who.Name)
	}
	return nil
}

// locked reports whether a group has a retention lock.
func (s *Service) locked(id ident.GroupID) bool {
	g, _ := consensus.Try(s.raft, func(st *meta.State) (meta.Group, error) { return st.Group(id) })
	return g.LockDays > 0
}
