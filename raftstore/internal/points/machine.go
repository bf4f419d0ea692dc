package points

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// SetMachine implements rpc.PointsServer. The definition is stored unread, because everything that
// uses it must validate it anyway.
func (s *PointService) SetMachine(ctx context.Context, r *rpc.SetMachineRequest) (*rpc.SetMachineReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if n := len(r.GetDefinition()); n > meta.MaxMachineBytes {
		return nil, fmt.Errorf("%w: machine definition of %d bytes, at most %d", rpc.ErrBadRequest, n, meta.MaxMachineBytes)
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireEnabled(ctx, meta.LevelProtection); err != nil {
		return nil, err
	}

	_, err = s.raft.Propose(&meta.SetMachine{Group: group, Term: r.GetTerm(), Definition: string(r.GetDefinition())})
	return &rpc.SetMachineReply{}, err
}

// Machine implements rpc.PointsServer.
func (s *PointService) Machine(ctx context.Context, r *rpc.MachineRequest) (*rpc.MachineReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	definition, err := consensus.Try(s.raft, func(st *meta.State) (string, error) { return st.MachineAt(group, r.GetNumber()) })
	return &rpc.MachineReply{Definition: []byte(definition)}, err
}
