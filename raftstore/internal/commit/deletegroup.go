package commit

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/raftstore/internal/gate"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// DeleteGroup implements rpc.ProviderServer.
func (s *SessionService) DeleteGroup(ctx context.Context, r *rpc.DeleteGroupRequest) (*rpc.DeleteGroupReply, error) {
	id, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireInForce(ctx, meta.LevelDeltas); err != nil {
		return nil, err
	}
	defer s.LockGroup(id)()
	var g meta.Group
	var deleted, served bool
	cmd := &meta.DeleteGroup{Group: id}
	s.raft.Read(func(st *meta.State) {
		g, _ = st.Group(id) // Check says that there is none
		cmd.Term = g.Term
		deleted, served, err = st.Deleted(id), !st.Left(id) && !st.PointsOf(id).Vacant(), cmd.Check(st)
	})
	if deleted {
		return &rpc.DeleteGroupReply{}, nil
	}
	if err := cmp.Or(gate.Recheck(ctx), err); err != nil {
		return nil, err
	}
	if served && port.Caller(ctx).Role != rights.Gateway && !s.reports.Contact(ctx, g.GatewayName).Gone() {
		return nil, fmt.Errorf("%w: group %s has volumes, and its gateway may be running; delete it there, or stop the gateway first",
			rpc.ErrInUse, rights.Title(g))
	}
	if !r.GetDryRun() {
		if _, err := s.raft.Propose(cmd); err != nil {
			return nil, err
		}
		s.log.Warn("group deleted", "group", id, "name", rights.Title(g), "points", g.Points, "by", port.Owner(port.Caller(ctx)))
	}
	return &rpc.DeleteGroupReply{Points: uint64(g.Points), Named: uint64(g.Named)}, nil
}
