package raftstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/past"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// DeleteGroup implements rpc.ProviderServer.
func (s *sessionService) DeleteGroup(ctx context.Context, r *rpc.DeleteGroupRequest) (*rpc.DeleteGroupReply, error) {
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
	defer s.ownership.lock(id)()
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
	if err := cmp.Or(recheck(ctx), err); err != nil {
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

// purgeGroups takes deleted groups out of the bucket. What it tells of them goes first, so that a recovery finds no point without its
// content. No node is asked: none reads such a group.
func (k *objectCollector) purgeGroups(ctx context.Context, deleted []ident.GroupID) error {
	told, err := past.Groups(ctx, k.bucket)
	if err != nil {
		return err
	}
	for _, g := range deleted {
		if slices.Contains(told, g) {
			if err := past.Delete(ctx, k.bucket, g); err != nil {
				return err
			}
		}
		objects := consensus.View(k.raft, func(s *meta.State) []meta.Object { return s.Objects.Of(g) })
		for some := range slices.Chunk(objects, objectsPerRound) {
			if err := k.drop(ctx, some); err != nil {
				return err
			}
		}
	}
	return nil
}
