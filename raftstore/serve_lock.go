package raftstore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// SetLock implements rpc.PointsServer.
func (s *server) SetLock(ctx context.Context, r *rpc.SetLockRequest) (*rpc.SetLockReply, error) {
	id, err := toGroup(r.GetGroup())
	switch role := caller(ctx).role; {
	case err != nil:
		return nil, err
	case role == roleGateway:
		return nil, fmt.Errorf("%w: a lock, and the quota of a locked group, are set at a provider node", rpc.ErrBadRequest)
	case r.GetShorten() && role != roleNode:
		return nil, fmt.Errorf("%w: a lock is shortened on the machine of a provider node only", rpc.ErrBadRequest)
	case r.GetDays() > meta.MaxLockDays:
		return nil, fmt.Errorf("%w: a lock of %d days, at most %d", rpc.ErrBadRequest, r.GetDays(), meta.MaxLockDays)
	}
	if err := s.consistent(ctx); err != nil {
		return nil, err
	}
	if err := s.requireUpgrade(ctx); err != nil {
		return nil, err
	}
	s.house.locking.Lock()
	defer s.house.locking.Unlock()
	g, err := try(s.fsm, func(st *meta.State) (meta.Group, error) { return st.Group(id) })
	if err != nil {
		return nil, err
	}
	before := view(s.fsm, func(st *meta.State) uint64 { return st.QuotaOf(id) })
	reply := &rpc.SetLockReply{QuotaBytes: cmp.Or(r.GetQuotaBytes(), before), DaysBefore: g.LockDays}
	if r.GetDays() > 0 {
		s.collect(ctx)
		reply.Room = lockRoom{s, g}.measure(ctx, r.GetDays())
		reply.Refusal = quotaRefusal(reply.Room, g.LockDays > 0, before, reply.QuotaBytes)
	}
	if !r.GetDryRun() {
		if reply.Refusal != "" {
			return nil, fmt.Errorf("%w: %s", rpc.ErrBadRequest, reply.Refusal)
		}
		if _, err := s.propose(&meta.SetLock{Group: id, Days: r.GetDays(), Quota: reply.QuotaBytes, Shorten: r.GetShorten()}); err != nil {
			return nil, err
		}
	}
	reply.LockedPoints = view(s.fsm, func(st *meta.State) uint32 { return uint32(len(st.Locked(id))) })
	return reply, nil
}

// lockDays returns the days of a group's lock; 0: it has none.
func lockDays(f *fsm, id ident.GroupID) uint32 {
	g, _ := try(f, func(s *meta.State) (meta.Group, error) { return s.Group(id) })
	return g.LockDays
}
