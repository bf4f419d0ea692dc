package commit

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// Vote implements rpc.WitnessServer.
func (s *SessionService) Vote(ctx context.Context, r *rpc.VoteRequest) (*rpc.VoteReply, error) {
	cmd, err := voteCommand(r.GetGateway(), r.GetBallot())
	if err != nil {
		return nil, err
	}
	latest, changed, err := s.cast(ctx, cmd)
	if err != nil {
		return nil, err
	}
	return &rpc.VoteReply{Latest: rpc.FromBallot(latest.Generation, latest.Copy), Changed: changed}, nil
}

// checkBallot casts the ballot of a request for a session, if it has one, and returns
// rpc.ErrOutvoted if the vote is refused. The caller holds the group's lock, so a former primary
// cannot get a term after its successor has got one.
func (s *SessionService) checkBallot(ctx context.Context, r *rpc.OpenSessionRequest) error {
	if r.GetBallot() == nil {
		return nil
	}

	cmd, err := voteCommand(r.GetGatewayName(), r.GetBallot())
	if err != nil {
		return err
	}

	latest, _, err := s.cast(ctx, cmd)
	if err == nil && latest != cmd.Ballot {
		err = fmt.Errorf("%w: the pair is at generation %d, the caller at %d", rpc.ErrOutvoted, latest.Generation, cmd.Ballot.Generation)
	}
	return err
}

// cast returns the gateway's latest ballot after the vote. A primary repeats its vote every few
// seconds, so only a higher generation is written to Raft's log.
func (s *SessionService) cast(ctx context.Context, cmd *meta.Vote) (latest meta.Ballot, changed bool, err error) {
	if err := s.raft.Consistent(ctx); err != nil {
		return meta.Ballot{}, false, err
	}
	if err := s.levels.RequireEnabled(ctx, meta.LevelPairs); err != nil {
		return meta.Ballot{}, false, err
	}

	latest = consensus.View(s.raft, func(st *meta.State) meta.Ballot { return st.Ballot(cmd.Gateway) })
	if cmd.Ballot.Generation <= latest.Generation {
		return latest, false, nil
	}

	result, err := s.raft.Propose(cmd)
	if changed = err == nil && result.Ballot == cmd.Ballot; changed {
		s.log.Info("vote granted", "gateway", cmd.Gateway, "generation", cmd.Ballot.Generation, "copy", cmd.Ballot.Copy)
	}
	return result.Ballot, changed, err
}

func voteCommand(gateway string, ballot *rpc.Ballot) (cmd *meta.Vote, err error) {
	if gateway == "" {
		return nil, fmt.Errorf("%w: a vote needs the name of the gateway", rpc.ErrBadRequest)
	}
	cmd = &meta.Vote{Gateway: gateway}
	if cmd.Ballot.Generation, cmd.Ballot.Copy, err = rpc.ToBallot(ballot); err != nil {
		return nil, err
	}
	return cmd, meta.CheckText("gateway name", gateway)
}
