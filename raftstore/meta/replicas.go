package meta

import "github.com/weirstor/weir/replicate/rpc"

// SetReplicas changes how many replicas a group has when there are enough nodes.
type SetReplicas struct {
	Replicas uint32 // at least 1
}

// Kind implements Command.
func (*SetReplicas) Kind() Kind { return KindSetReplicas }

func (m *SetReplicas) code(c *coder) { c.uint32(&m.Replicas) }

func (m *SetReplicas) apply(s *State, _ uint64) Result {
	if s.replicas == 0 || m.Replicas == 0 || m.Replicas > MaxNodes {
		return refuse(rpc.ErrBadRequest, "cluster %s with %d replicas", s.cluster, m.Replicas)
	}
	s.replicas = m.Replicas
	return Result{Changed: s.fill()}
}
