package node

import "github.com/weirstor/weir/admin/api"

// Health reports damage to the snapshot index of the local node.
func (s *Node) Health() api.Health {
	if s.Raft == nil || s.Raft.IndexErr() == nil {
		return api.Health{State: api.HealthOK}
	}
	return api.Health{
		State:  api.HealthDegraded,
		Reason: s.Raft.IndexErr().Error(),
		Action: "restart this node; it then rebuilds the index",
	}
}
