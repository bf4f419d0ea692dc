package points

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// LockService sets locks and quotas of groups.
type LockService struct {
	raft     *consensus.Server
	reports  *members.Reports
	levels   *members.Levels
	reads    *ReadService
	inBucket bool // store packs leave the nodes

	mu sync.Mutex // while a lock is set, so that two do not count on the same room
}

// NewLockService returns a LockService. inBucket says whether the cluster keeps its store packs in a bucket.
func NewLockService(raft *consensus.Server, reports *members.Reports, levels *members.Levels, reads *ReadService, inBucket bool) *LockService {
	return &LockService{raft: raft, reports: reports, levels: levels, reads: reads, inBucket: inBucket}
}

// SetLock implements rpc.PointsServer.
func (s *LockService) SetLock(ctx context.Context, r *rpc.SetLockRequest) (*rpc.SetLockReply, error) {
	id, err := rpc.ToGroup(r.GetGroup())
	switch role := port.Caller(ctx).Role; {
	case err != nil:
		return nil, err
	case role == rights.Gateway:
		return nil, fmt.Errorf("%w: a lock, and the quota of a locked group, are set at a provider node", rpc.ErrBadRequest)
	case r.GetShorten() && role != rights.Node:
		return nil, fmt.Errorf("%w: a lock is shortened on the machine of a provider node only", rpc.ErrBadRequest)
	case r.GetDays() > meta.MaxLockDays:
		return nil, fmt.Errorf("%w: a lock of %d days, at most %d", rpc.ErrBadRequest, r.GetDays(), meta.MaxLockDays)
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireInForce(ctx, members.LevelLocks); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g, err := consensus.Try(s.raft, func(st *meta.State) (meta.Group, error) { return st.Group(id) })
	if err != nil {
		return nil, err
	}
	before := consensus.View(s.raft, func(st *meta.State) uint64 { return st.QuotaOf(id) })
	reply := &rpc.SetLockReply{QuotaBytes: cmp.Or(r.GetQuotaBytes(), before), DaysBefore: g.LockDays}
	if r.GetDays() > 0 {
		s.reports.Collect(ctx)
		reply.Room = lockSizer{s, g}.measure(ctx, r.GetDays())
		reply.Refusal = quotaRefusal(reply.Room, g.LockDays > 0, before, reply.QuotaBytes)
	}
	if !r.GetDryRun() {
		if reply.Refusal != "" {
			return nil, fmt.Errorf("%w: %s", rpc.ErrBadRequest, reply.Refusal)
		}
		if _, err := s.raft.Propose(&meta.SetLock{Group: id, Days: r.GetDays(), Quota: reply.QuotaBytes, Shorten: r.GetShorten()}); err != nil {
			return nil, err
		}
	}
	reply.LockedPoints = consensus.View(s.raft, func(st *meta.State) uint32 { return uint32(len(st.PointsOf(id).Locked())) })
	return reply, nil
}

// lockDays returns the days of a group's lock; 0: it has none.
func lockDays(f *consensus.Server, id ident.GroupID) uint32 {
	g, _ := consensus.Try(f, func(s *meta.State) (meta.Group, error) { return s.Group(id) })
	return g.LockDays
}

// SetQuota implements rpc.PointsServer.
func (s *LockService) SetQuota(ctx context.Context, r *rpc.SetQuotaRequest) (*rpc.SetQuotaReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireLevel(ctx, members.LevelQuotas); err != nil {
		return nil, err
	}
	if days := lockDays(s.raft, group); days > 0 && r.GetBytes() > 0 {
		_, err = s.SetLock(ctx, &rpc.SetLockRequest{Group: r.GetGroup(), Days: days, QuotaBytes: r.GetBytes()})
		return &rpc.SetQuotaReply{}, err
	}
	_, err = s.raft.Propose(&meta.SetQuota{Group: group, Bytes: r.GetBytes()})
	return &rpc.SetQuotaReply{}, err
}
