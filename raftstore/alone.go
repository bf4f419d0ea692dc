package raftstore

// Alone reports whether this node is the only member of its cluster.
func (n *Node) Alone() bool {
	members := n.members()
	return len(members) == 1 && string(members[0].ID) == n.ID()
}
