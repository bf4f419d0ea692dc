package plans

import (
	"context"
	"crypto/sha256"
	"fmt"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// Mover starts the machines of a plan at this node after a gateway has cut their groups over, and
// coordinates their return.
type Mover interface {
	MovePlan(ctx context.Context, r *rpc.MovePlanRequest) (*rpc.MovePlanReply, error)
	ExchangeFailbacks(ctx context.Context, r *rpc.ExchangeFailbacksRequest) (*rpc.ExchangeFailbacksReply, error)
}

// Service implements rpc.PlansServer.
type Service struct {
	rpc.UnsafePlansServer
	raft   *consensus.Server
	levels *members.Levels
	peers  *port.Peers
	mover  Mover
}

// New returns a Service. mover is nil if this node runs no plans.
func New(raft *consensus.Server, levels *members.Levels, peers *port.Peers, mover Mover) *Service {
	return &Service{raft: raft, levels: levels, peers: peers, mover: mover}
}

// ChangePlans implements rpc.PlansServer.
func (s *Service) ChangePlans(ctx context.Context, r *rpc.ChangePlansRequest) (*rpc.ChangePlansReply, error) {
	cmd, err := toCommand(r.GetChanges())
	if err != nil {
		return nil, err
	}
	if len(cmd.Changes) == 0 {
		err = s.raft.Consistent(ctx)
	} else {
		err = s.propose(ctx, cmd)
	}
	return &rpc.ChangePlansReply{Version: consensus.View(s.raft, func(st *meta.State) uint64 { return st.Plans.Version() })}, err
}

func (s *Service) propose(ctx context.Context, cmd *meta.ChangePlans) error {
	if err := s.raft.RequireLeader(ctx); err != nil {
		return err
	}
	if err := s.levels.RequireEnabled(ctx, meta.LevelProtection); err != nil {
		return err
	}
	_, err := s.raft.Propose(cmd)
	return err
}

// toCommand refuses what the nodes could not decode.
func toCommand(changes []*rpc.DocumentChange) (*meta.ChangePlans, error) {
	if len(changes) > meta.MaxPlanDocuments {
		return nil, fmt.Errorf("%w: %d changes, at most %d", rpc.ErrBadRequest, len(changes), meta.MaxPlanDocuments)
	}

	cmd := &meta.ChangePlans{}
	for _, c := range changes {
		if err := meta.CheckText("key", c.GetKey()); err != nil {
			return nil, err
		}

		if len(c.GetBefore()) != sha256.Size || len(c.GetData()) > meta.MaxDocumentBytes {
			return nil, fmt.Errorf("%w: document %s of %d bytes with a hash of %d; want at most %d and exactly %d",
				rpc.ErrBadRequest, c.GetKey(), len(c.GetData()), len(c.GetBefore()), meta.MaxDocumentBytes, sha256.Size)
		}

		cmd.Changes = append(cmd.Changes, meta.DocumentChange{
			Key:    c.GetKey(),
			Before: [sha256.Size]byte(c.GetBefore()),
			Data:   string(c.GetData()),
		})
	}

	return cmd, nil
}

// MovePlan implements rpc.PlansServer.
func (s *Service) MovePlan(ctx context.Context, r *rpc.MovePlanRequest) (*rpc.MovePlanReply, error) {
	if name := r.GetNode(); name == "" || name == s.raft.Name() {
		if s.mover == nil {
			return nil, fmt.Errorf("%w: node %s runs no recovery plans", rpc.ErrBadRequest, s.raft.Name())
		}
		return s.mover.MovePlan(ctx, r)
	}

	if port.Forwarded(ctx) {
		return nil, fmt.Errorf("%w: node %s was asked for a plan of node %s", rpc.ErrUnknown, s.raft.Name(), r.GetNode())
	}

	node, err := s.raft.Node(r.GetNode())
	if err != nil {
		return nil, err
	}

	return port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.MovePlanReply, error) {
		return rpc.NewPlansClient(cc).MovePlan(ctx, r)
	})
}

// ExchangeFailbacks implements rpc.PlansServer.
func (s *Service) ExchangeFailbacks(ctx context.Context, r *rpc.ExchangeFailbacksRequest) (*rpc.ExchangeFailbacksReply, error) {
	if s.mover == nil {
		return &rpc.ExchangeFailbacksReply{}, nil
	}
	return s.mover.ExchangeFailbacks(ctx, r)
}
