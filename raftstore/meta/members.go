package meta

import (
	"cmp"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Members holds the nodes of the cluster and the settings for placing groups on them.
type Members struct {
	nodes     map[string]Node
	replicas  uint32 // replicas per group, given enough nodes; 0 until the cluster is initialized
	autopilot Autopilot
	preferred map[ident.GroupID][]string // see Prefer; the slices are never modified
}

// Node is a member of the cluster.
type Node struct {
	Name    string
	ID      string // Raft server ID; contains the UUID of the data directory
	Address string // HOST:PORT for Raft and RPC
}

func (n *Node) code(c *coder) {
	c.text(&n.Name, MaxTextBytes)
	c.text(&n.ID, MaxTextBytes)
	c.text(&n.Address, MaxTextBytes)
}

// All returns the members sorted by name.
func (m *Members) All() []Node {
	return sorted(m.nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
}

// Named returns the member called name.
func (m *Members) Named(name string) (Node, bool) {
	n, ok := m.nodes[name]
	return n, ok
}

// IdealPlacement returns the nodes on which a group should be placed.
func (m *Members) IdealPlacement(group ident.GroupID) []string {
	names := make([]string, 0, len(m.nodes))
	for n := range m.nodes {
		names = append(names, n)
	}
	ranked := m.rank(group, names)
	return ranked[:min(len(ranked), int(m.replicas))]
}

// Replicas returns the number of replicas per group, given enough nodes.
func (m *Members) Replicas() uint32 { return m.replicas }

var errBadAssignment = fmt.Errorf("no such placement: %w", rpc.ErrBadRequest)

func refuse(err error, format string, args ...any) Result {
	return Result{Err: fmt.Errorf("%w: %s", err, fmt.Sprintf(format, args...))}
}

func (m *Init) apply(s *State, _ uint64) Result {
	if s.Members.replicas != 0 {
		return refuse(rpc.ErrExists, "cluster %s", s.cluster)
	}
	if m.Cluster.IsZero() || m.Replicas == 0 || m.Replicas > MaxNodes {
		return refuse(rpc.ErrBadRequest, "cluster %s with %d replicas", m.Cluster, m.Replicas)
	}
	s.cluster, s.Members.replicas, s.keepLast = m.Cluster, m.Replicas, m.KeepLast
	return Result{}
}

// CheckMember returns the reason why n cannot become or remain a member with this name, ID and
// address, or nil if it can.
func (s *State) CheckMember(n Node) error {
	if n.Name == "" || n.ID == "" || n.Address == "" {
		return refuse(rpc.ErrBadRequest, "node %+v", n).Err
	}

	old, known := s.Members.nodes[n.Name]
	if !known && len(s.Members.nodes) == MaxNodes {
		return refuse(rpc.ErrFull, "%d nodes", MaxNodes).Err
	}

	for _, o := range s.Members.All() {
		if o.Name != n.Name && (o.ID == n.ID || o.Address == n.Address) {
			return refuse(rpc.ErrExists, "node %s at %s is %s at %s", o.ID, o.Address, o.Name, o.Address).Err
		}
	}

	if known && old.ID != n.ID {
		if g, sole := s.soleReplica(n.Name); sole {
			return refuse(rpc.ErrInUse, "node %s cannot rejoin with another data directory: only %s holds group %s", n.Name, old.ID, g).Err
		}
	}

	return nil
}

func (m *SetNode) apply(s *State, _ uint64) Result {
	n := m.Node
	if err := s.CheckMember(n); err != nil {
		return Result{Err: err}
	}
	if old, known := s.Members.nodes[n.Name]; known && old.ID != n.ID {
		s.empty(n.Name)
	}
	s.Members.nodes[n.Name] = n
	return Result{Changed: s.adjustPlacement()}
}

func (m *RemoveNode) apply(s *State, _ uint64) Result {
	if _, ok := s.Members.nodes[m.Name]; !ok {
		return refuse(rpc.ErrUnknown, "node %s", m.Name)
	}
	if len(s.Members.nodes) == 1 {
		return refuse(rpc.ErrInUse, "%s is the last node", m.Name)
	}
	if g, sole := s.soleReplica(m.Name); sole {
		return refuse(rpc.ErrInUse, "only %s holds group %s; add a node, and wait until it has copied the group", m.Name, g)
	}
	delete(s.Members.nodes, m.Name)
	return Result{Changed: s.adjustPlacement()}
}

// SetReplicas changes how many replicas a group has when there are enough nodes.
type SetReplicas struct {
	Replicas uint32 // at least 1
}

// Kind implements Command.
func (*SetReplicas) Kind() Kind { return KindSetReplicas }

func (m *SetReplicas) code(c *coder) { c.uint32(&m.Replicas) }

func (m *SetReplicas) apply(s *State, _ uint64) Result {
	if s.Members.replicas == 0 || m.Replicas == 0 || m.Replicas > MaxNodes {
		return refuse(rpc.ErrBadRequest, "cluster %s with %d replicas", s.cluster, m.Replicas)
	}
	s.Members.replicas = m.Replicas
	return Result{Changed: s.adjustPlacement()}
}
