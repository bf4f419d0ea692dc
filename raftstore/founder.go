package raftstore

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
)

// Founder returns the gateway that created a group according to this node's state, or "".
func (n *Node) Founder(id ident.GroupID) string {
	return consensus.View(n.raft, func(st *meta.State) string { return st.Founder(id) })
}
