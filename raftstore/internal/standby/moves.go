package standby

import (
	"cmp"
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// MoveDisks implements rpc.PointsServer.
func (s *DiskService) MoveDisks(ctx context.Context, r *rpc.MoveDisksRequest) (*rpc.MoveDisksReply, error) {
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
