package raftstore

import (
	"cmp"
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// MoveDisks implements rpc.PointsServer.
func (s *diskService) MoveDisks(ctx context.Context, r *rpc.MoveDisksRequest) (*rpc.MoveDisksReply, error) {
	volume, err1 := rpc.ToUUID(r.GetVolume())
	from, err2 := rpc.ToGroup(r.GetFrom())
	to, err3 := rpc.ToGroup(r.GetGroup())
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	err := s.levels.RequireInForce(ctx, meta.LevelDeltas)
	if err == nil && !r.GetCheck() {
		_, err = s.raft.Propose(&meta.MoveDisks{Volume: ident.VolumeID{UUID: volume}, From: from, To: to})
	}
	return &rpc.MoveDisksReply{}, err
}

// Together implements rpc.PointsServer.
func (s *pointService) Together(ctx context.Context, r *rpc.TogetherRequest) (*rpc.TogetherReply, error) {
	p, err := toPoint(r.GetPoint())
	if err != nil {
		return nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	groups, err := consensus.Try(s.raft, func(st *meta.State) ([][]byte, error) { return together(st, p) })
	return &rpc.TogetherReply{Groups: groups}, err
}

// together lists the other groups with a point of p's name that was sealed with p's time. Gateways choose both, so only groups count of
// which one gateway has had both.
func together(st *meta.State, p ident.Point) (groups [][]byte, err error) {
	own, err := st.Group(p.Group)
	if err != nil {
		return nil, err
	}
	e, err := st.Find(p)
	if err != nil || e.Name == "" {
		return nil, err
	}
	sealed, err := e.Commit()
	if err != nil {
		return nil, err
	}
	for _, g := range st.Groups() {
		if g.ID == own.ID || g.GatewayName != own.GatewayName && !st.HasOwned(g.ID, own.GatewayName) && !st.HasOwned(own.ID, g.GatewayName) {
			continue
		}
		if o, err := st.PointsOf(g.ID).Called(e.Name); err == nil {
			if c, err := o.Commit(); err == nil && c.Time == sealed.Time && c.Name == sealed.Name {
				groups = append(groups, g.ID.UUID[:])
			}
		}
	}
	return groups, nil
}
