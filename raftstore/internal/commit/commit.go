package commit

import (
	"cmp"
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
func (s *SessionService) Commit(ctx context.Context, request *rpc.CommitRequest) (*rpc.CommitReply, error) {
	arrived := arrival{clock: s.now().UnixNano(), monotonic: time.Now()}
	group, err := rpc.ToGroup(request.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	// The gateway may have sent the commit as a delta, which only the head can expand.
	head := consensus.View(s.raft, func(st *meta.State) meta.Entry { return st.PointsOf(group).Head() })
	commit, whole, err := head.Next(request.GetCommit())
	if err != nil {
		return nil, err
	}
	if group != commit.Group {
		return nil, fmt.Errorf("%w: commit of group %s sent for %s", rpc.ErrBadRequest, commit.Group, group)
	}
	if err := s.fault(fault.Received); err != nil {
		return nil, err
	}

	// A gateway repeats a commit whose reply was lost, and then gets the existing point.
	made, repeat, err := s.CheckCommit(request.GetTerm(), commit)
	if err != nil {
		return nil, err
	}

	if !repeat {
		made, err = s.commitNew(ctx, request, commit, whole, arrived)
		if err != nil {
			return nil, err
		}
	}

	if err := s.fault(fault.Committed); err != nil {
		return nil, err
	}

	return &rpc.CommitReply{
		Point:          rpc.FromPoint(made.Point),
		Number:         made.Number,
		TakesDeltas:    true,
		Stuck:          s.packs.stuck(group),
		HandoverWanted: s.packs.handovers.wanted(group, request.GetTerm()),
	}, nil
}

// commitNew makes a point of a commit that has passed CheckCommit. whole is the commit's canonical
// encoding.
func (s *SessionService) commitNew(
	ctx context.Context, request *rpc.CommitRequest, commit *chain.Commit, whole []byte, arrived arrival,
) (meta.Entry, error) {
	replicas, err := consensus.Try(s.raft, func(st *meta.State) (meta.Replicas, error) {
		return st.ReplicasOf(commit.Group)
	})
	if err != nil {
		return meta.Entry{}, err
	}

	// Enough replicas must store each pack before the commit is proposed.
	spent, err := s.putInline(ctx, replicas, commit, request)
	if err != nil {
		return meta.Entry{}, err
	}
	if err := s.fault(fault.Put); err != nil {
		return meta.Entry{}, err
	}

	// The gateway's clock is not trusted, so the leader corrects the time of the point.
	began := time.Now()
	clocks := s.clocks.compare(commit.Group, request.GetClock(), arrived)
	times := consensus.View(s.raft, func(st *meta.State) dating {
		return clocks.date(st, commit, request.GetFirstWrite())
	})

	made, err := s.commit(ctx, request.GetTerm(), commit, whole, times)
	if errors.Is(err, rpc.ErrMissing) {
		made, err = s.findCommitted(request.GetTerm(), commit, err)
	}
	if err != nil {
		return meta.Entry{}, err
	}

	spent.Add(s.raftWait(time.Since(began)))
	rpc.SetServerTiming(ctx, spent)
	s.packs.ForgetAcks(commit.Packs)
	return made, nil
}

// CheckCommit validates a commit against the State. See meta.State.Check.
func (s *SessionService) CheckCommit(term uint64, c *chain.Commit) (made meta.Entry, repeat bool, err error) {
	s.raft.Read(func(st *meta.State) {
		made, repeat, err = st.Check(term, c)
		if err != nil || repeat {
			return
		}
		err = cmp.Or(st.PointsOf(c.Group).CheckLimits(c.Name, c.Timeline), st.CheckSchemes(c))
	})
	return made, repeat, s.raft.ConfirmRefusal(err)
}

// findCommitted returns the point if an earlier attempt has committed c after all, and otherwise
// missing, which is an rpc.ErrMissing. A gateway that receives that error builds a new commit, so
// no earlier attempt whose reply was lost may still be in flight. It could be applied instead of
// the new one, and the group's history would diverge from the gateway's.
func (s *SessionService) findCommitted(term uint64, c *chain.Commit, missing error) (meta.Entry, error) {
	if err := s.raft.Barrier(); err != nil {
		s.log.Info("a commit lacks packs, and it is not known whether an earlier attempt has committed it",
			"point", c.Point(), "err", err)
		return meta.Entry{}, s.raft.NotLeader()
	}

	made, repeat, err := s.CheckCommit(term, c)
	if err != nil || repeat {
		return made, err
	}
	return made, missing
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
func (s *SessionService) putInline(
	ctx context.Context, replicas meta.Replicas, commit *chain.Commit, request *rpc.CommitRequest,
) (rpc.ServerTiming, error) {
	// No pack is stored unless the commit names all of them.
	named := make(map[pack.ID]bool, len(commit.Packs))
	for _, ref := range commit.Packs {
		named[ref.ID] = true
	}

	ids := make([]pack.ID, len(request.GetPacks()))
	for i, data := range request.GetPacks() {
		ids[i] = pack.Sum(data)
		if !named[ids[i]] {
			return rpc.ServerTiming{}, fmt.Errorf("%w: pack %s came with a commit that does not name it",
				rpc.ErrBadRequest, ids[i])
		}
	}

	type put struct {
		spent rpc.ServerTiming
		err   error
	}

	puts := make(chan put, len(ids))
	for i, id := range ids {
		data := request.GetPacks()[i]
		go func() {
			_, spent, err := s.packs.replicate(ctx, replicas, &rpc.PutPackRequest{
				Group: commit.Group,
				Term:  request.GetTerm(),
				ID:    id,
				Data:  data,
			})
			puts <- put{spent, err}
		}()
	}

	// The transfers run concurrently, so the commit has waited as long as the slowest one.
	var err error
	var longest rpc.ServerTiming
	for range ids {
		one := <-puts
		err = errors.Join(err, one.err)
		if one.spent.Disk+one.spent.Quorum > longest.Disk+longest.Quorum {
			longest = one.spent
		}
	}

	return longest, err
}

// commit collects the acknowledgements of a commit's packs, and proposes the commit.
func (s *SessionService) commit(
	ctx context.Context, term uint64, decoded *chain.Commit, data []byte, times dating,
) (meta.Entry, error) {
	for round := 1; ; round++ {
		tally, err := s.packs.collectAcks(ctx, decoded)
		if err != nil {
			return meta.Entry{}, err
		}
		if err := s.fault(fault.Counted); err != nil {
			return meta.Entry{}, err
		}

		acks, masks := tally.Proof()
		cmd := meta.Commit{Group: decoded.Group, Term: term, Data: data, Acks: acks, Masks: masks}
		result, err := s.propose(decoded, cmd, times)
		if errors.Is(err, meta.ErrOldAcks) && round < acksRounds {
			continue
		}
		return result.Point, err
	}
}

// propose proposes cmd, which holds the full encoding of c, in the shortest form that all members
// support.
func (s *SessionService) propose(c *chain.Commit, cmd meta.Commit, times dating) (meta.Result, error) {
	head, level := consensus.Try(s.raft, func(st *meta.State) (meta.Entry, uint32) {
		return st.PointsOf(c.Group).Head(), st.Level()
	})
	shifted := meta.ShiftedCommit{Commit: cmd, Shift: times.shift}

	// A delta applies only to the head from which it was made. After ErrDelta, an earlier attempt
	// may have created the point, which the full encoding then finds.
	if level >= meta.LevelDeltas && head.Point == c.Previous {
		delta := &meta.DeltaCommit{ShiftedCommit: shifted}
		delta.Data = chain.Delta(cmd.Data, []byte(head.Data))
		if chain.IsDelta(delta.Data) {
			if result, err := s.raft.ProposeCommit(delta, times.first); !errors.Is(err, meta.ErrDelta) {
				return result, err
			}
		}
	}

	if times.shift == 0 {
		return s.raft.ProposeCommit(&cmd, times.first)
	}
	return s.raft.ProposeCommit(&shifted, times.first)
}
