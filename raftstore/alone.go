package raftstore

import (
	"context"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// Alone reports whether this node is the only member of its cluster.
func (n *Node) Alone() bool {
	members := n.members()
	return len(members) == 1 && string(members[0].ID) == n.ID()
}

// ApplyReplicationFactor makes Options.ReplicationFactor that of a cluster which this node leads alone, so that one that was founded
// with a single copy can grow. It is agreed on return.
func (n *Node) ApplyReplicationFactor(ctx context.Context) error {
	if err := n.requireLeader(ctx); err != nil {
		return err
	}
	want := uint32(n.opt.ReplicationFactor)
	if view(n.fsm, (*meta.State).Replicas) == want {
		return nil
	}
	_, err := n.propose(&meta.SetReplicas{Replicas: want})
	return err
}

// Dial returns a client that calls the cluster as this node. The caller closes it.
func (n *Node) Dial() (*rpc.Client, error) {
	return rpc.Dial(rpc.ClientOptions{Addresses: []string{n.address}, TLS: n.opt.TLS})
}
