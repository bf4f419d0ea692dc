package raftstore

import (
	"context"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/plans"
	"github.com/weirstor/weir/raftstore/meta"
)

// PlanMover starts the machines of a recovery plan at this node after a cutover, and coordinates
// their return.
type PlanMover = plans.Mover

// Plans returns this node's copy of the recovery plans, which may be behind the leader's.
func (n *Node) Plans() meta.Plans {
	return consensus.View(n.raft, func(s *meta.State) meta.Plans { return s.Plans })
}

// AwaitPlans waits until this node's copy of the recovery plans has at least the given version, and
// returns it.
func (n *Node) AwaitPlans(ctx context.Context, version uint64) (meta.Plans, error) {
	err := n.raft.Wait(ctx, func(s *meta.State) (bool, error) { return s.Plans.Version() >= version, nil })
	return n.Plans(), err
}
