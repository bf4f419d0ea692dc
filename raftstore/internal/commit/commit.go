package commit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// acksRounds limits how often acknowledgements are collected again because packs were deleted in
// the meantime.
const acksRounds = 4

// Commit implements rpc.ProviderServer.
func (s *SessionService) Commit(ctx context.Context, r *rpc.CommitRequest) (*rpc.CommitReply, error) {
	arrived := s.now().UnixNano()
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	head := consensus.View(s.raft, func(st *meta.State) meta.Entry { return st.PointsOf(group).Head() })
	c, whole, err := head.Next(r.GetCommit())
	if err != nil {
		return nil, err
	}
	if group != c.Group {
		return nil, fmt.Errorf("%w: commit of group %s sent for %s", rpc.ErrBadRequest, c.Group, group)
	}
	if err := s.fault(fault.Received); err != nil {
		return nil, err
	}

	made, repeat, err := s.CheckCommit(r.GetTerm(), c)
	if err != nil {
		return nil, err
	}

	if !repeat {
		p, err := consensus.Try(s.raft, func(st *meta.State) (meta.Replicas, error) { return st.ReplicasOf(c.Group) })
		if err != nil {
			return nil, err
		}

		spent, err := s.putInline(ctx, p, c, r)
		if err != nil {
			return nil, err
		}
		if err := s.fault(fault.Put); err != nil {
			return nil, err
		}

		began := time.Now()
		shift := consensus.View(s.raft, func(st *meta.State) int64 { return st.ShiftFor(c.Group, c.Time, r.GetClock(), arrived) })
		made, err = s.commit(ctx, r.GetTerm(), c, whole, shift)
		if errors.Is(err, rpc.ErrMissing) {
			made, err = s.findCommitted(r.GetTerm(), c, err)
		}
		if err != nil {
			return nil, err
		}

		spent.Add(s.raftWait(time.Since(began)))
		rpc.SetServerTiming(ctx, spent)
		s.packs.ForgetAcks(c.Packs)
	}

	if err := s.fault(fault.Committed); err != nil {
		return nil, err
	}

	return &rpc.CommitReply{
		Point:          rpc.FromPoint(made.Point),
		Number:         made.Number,
		TakesDeltas:    true,
		Stuck:          s.packs.stuck(group),
		HandoverWanted: s.packs.handovers.wanted(group, r.GetTerm()),
	}, nil
}

// CheckCommit validates a commit against the State. See meta.State.Check.
func (s *SessionService) CheckCommit(term uint64, c *chain.Commit) (made meta.Entry, repeat bool, err error) {
	s.raft.Read(func(st *meta.State) {
		if made, repeat, err = st.Check(term, c); err == nil && !repeat {
			err = st.PointsOf(c.Group).CheckLimits(c.Name, c.Timeline)
		}
	})
	return made, repeat, s.raft.ConfirmRefusal(err)
}

// findCommitted returns the point if an earlier attempt has committed c after all, and otherwise
// missing, which is an rpc.ErrMissing. A gateway that receives that error builds a new commit, so
// no earlier attempt whose reply was lost may still be in flight. It could be applied instead of
// the new one, and the group's history would diverge from the gateway's.
func (s *SessionService) findCommitted(term uint64, c *chain.Commit, missing error) (meta.Entry, error) {
	if err := s.raft.Barrier(); err != nil {
		s.log.Info("a commit lacks packs, and it is not known whether an earlier attempt has committed it", "point", c.Point(), "err", err)
		return meta.Entry{}, s.raft.NotLeader()
	}
	made, repeat, err := s.CheckCommit(term, c)
	if err == nil && !repeat {
		err = missing
	}
	return made, err
}

// raftWait attributes the duration of a Raft proposal to the quorum or, in a cluster of one node,
// to the disk.
func (s *SessionService) raftWait(took time.Duration) rpc.ServerTiming {
	alone := false
	s.raft.Read(func(st *meta.State) { alone = len(st.Members.All()) == 1 })
	if alone {
		return rpc.ServerTiming{Disk: took}
	}
	return rpc.ServerTiming{Quorum: took}
}

// putInline replicates the packs that came with the commit, and returns the time spent.
func (s *SessionService) putInline(ctx context.Context, p meta.Replicas, c *chain.Commit, r *rpc.CommitRequest) (rpc.ServerTiming, error) {
	named := make(map[pack.ID]bool, len(c.Packs))
	for _, ref := range c.Packs {
		named[ref.ID] = true
	}

	ids := make([]pack.ID, len(r.GetPacks()))
	for i, b := range r.GetPacks() {
		if ids[i] = pack.Sum(b); !named[ids[i]] {
			return rpc.ServerTiming{}, fmt.Errorf("%w: pack %s came with a commit that does not name it", rpc.ErrBadRequest, ids[i])
		}
	}

	type put struct {
		spent rpc.ServerTiming
		err   error
	}

	puts := make(chan put, len(ids))
	for i, id := range ids {
		b := r.GetPacks()[i]
		go func() {
			_, spent, err := s.packs.replicate(ctx, p, &rpc.PutPackRequest{
				Group: c.Group,
				Term:  r.GetTerm(),
				ID:    id,
				Data:  b,
			})
			puts <- put{spent, err}
		}()
	}

	var err error
	var longest rpc.ServerTiming // the transfers run concurrently
	for range ids {
		one := <-puts
		err = errors.Join(err, one.err)
		if one.spent.Disk+one.spent.Quorum > longest.Disk+longest.Quorum {
			longest = one.spent
		}
	}

	return longest, err
}

// commit collects the acknowledgements of c's packs and proposes c.
func (s *SessionService) commit(ctx context.Context, term uint64, c *chain.Commit, data []byte, shift int64) (meta.Entry, error) {
	for round := 1; ; round++ {
		t, err := s.packs.collectAcks(ctx, c)
		if err != nil {
			return meta.Entry{}, err
		}
		if err := s.fault(fault.Counted); err != nil {
			return meta.Entry{}, err
		}

		acks, masks := t.Proof()
		r, err := s.propose(c, meta.Commit{Group: c.Group, Term: term, Data: data, Acks: acks, Masks: masks}, shift)
		if errors.Is(err, meta.ErrOldAcks) && round < acksRounds {
			continue
		}
		return r.Point, err
	}
}

// propose proposes cmd, which holds the full encoding of c, in the shortest form that all members
// support. shift is the correction of the commit's time, in nanoseconds.
func (s *SessionService) propose(c *chain.Commit, cmd meta.Commit, shift int64) (meta.Result, error) {
	head, level := consensus.Try(s.raft, func(st *meta.State) (meta.Entry, uint32) { return st.PointsOf(c.Group).Head(), st.Level() })
	shifted := meta.ShiftedCommit{Commit: cmd, Shift: shift}
	if level >= meta.LevelDeltas && head.Point == c.Previous {
		delta := &meta.DeltaCommit{ShiftedCommit: shifted}
		if delta.Data = chain.Delta(cmd.Data, []byte(head.Data)); chain.IsDelta(delta.Data) {
			if r, err := s.raft.Propose(delta); !errors.Is(err, meta.ErrDelta) { // on ErrDelta, an earlier attempt may have created the point
				return r, err
			}
		}
	}

	if shift == 0 {
		return s.raft.Propose(&cmd)
	}
	return s.raft.Propose(&shifted)
}
