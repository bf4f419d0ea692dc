package raftstore

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Alone reports whether this node is the only member of its cluster.
func (n *Node) Alone() bool {
	all := n.raft.Members()
	return len(all) == 1 && string(all[0].ID) == n.raft.ID()
}

// Dial returns a client that calls the cluster as this node. The caller closes it.
func (n *Node) Dial() (*rpc.Client, error) {
	return rpc.Dial(rpc.ClientOptions{Addresses: []string{n.raft.Address()}, TLS: n.opt.TLS})
}

// DialAs returns a client of a node's cluster that has the node's identity, for a process that is a gateway too. The caller closes it.
func DialAs(n *Node) (*rpc.Client, error) {
	return n.Dial()
}

// Device returns a volume at a point as a read-only device, from this node's copy. Errors: replica.ErrNotIngested when
// the copy does not have the point, replica.ErrNoVolume.
func (n *Node) Device(p ident.Point, v ident.VolumeID) (target.Device, error) {
	rd, err := n.store.Copies.Point(p)
	if err != nil {
		return nil, err
	}
	return rd.Device(v)
}

// Find returns what the node knows of a kept point; rpc.ErrUnknown when it knows none such.
func (n *Node) Find(p ident.Point) (meta.Entry, error) {
	return consensus.Try(n.raft, func(s *meta.State) (meta.Entry, error) { return s.Find(p) })
}

// Err returns why the node can not go on, nil while it can.
func (n *Node) Err() error {
	_, err := n.raft.Applied()
	return err
}

// TransferLeadership makes another voter the leader. It does nothing on a node that does not lead.
func (n *Node) TransferLeadership() error {
	if !n.raft.Elected() {
		return nil
	}
	return n.members.Membership.PassLead()
}

// Name returns the node's name.
func (n *Node) Name() string { return n.raft.Name() }

// ID returns the node's server ID, which has the UUID of its data folder.
func (n *Node) ID() string { return n.raft.ID() }

// Address is where the node answers Raft and RPC, HOST:PORT as others reach it.
func (n *Node) Address() string { return n.raft.Address() }

// Cluster returns the cluster that the node's certificate belongs to.
func (n *Node) Cluster() ident.ClusterID { return n.raft.Cluster() }

// LeaderAddress returns where the leader answers, "" while none is known.
func (n *Node) LeaderAddress() string { return n.raft.LeaderAddress() }

// Leading reports whether this node leads the cluster and is ready to.
func (n *Node) Leading() bool { return n.raft.Leading() }

// WaitReady returns when the cluster is founded, this node is a member of it and knows its leader.
func (n *Node) WaitReady(ctx context.Context) error { return n.raft.WaitReady(ctx) }

// Removed reports whether the cluster has said that this node is no member any more.
func (n *Node) Removed() bool { return n.raft.Reunion.Removed() }

// Contact asks all members when they last heard a gateway. It takes two seconds if one of them is frozen.
func (n *Node) Contact(ctx context.Context, gateway string) contact.Contact {
	return n.members.Reports.Contact(ctx, gateway)
}

// ApplyReplicationFactor makes Options.ReplicationFactor that of a cluster which this node leads alone, so that one that was founded
// with a single copy can grow. It is agreed on return.
func (n *Node) ApplyReplicationFactor(ctx context.Context) error {
	return n.members.Membership.ApplyReplicationFactor(ctx)
}

// Status describes the cluster as this node knows it. Other nodes are asked for their part; one that does not answer
// within two seconds is unreachable.
func (n *Node) Status(ctx context.Context) (*rpc.StatusReply, error) {
	return n.services.status.Describe(ctx, meta.Bearer{}, nil)
}

// BucketErr returns what keeps this node from using the bucket; nil if nothing does, or there is none.
func (n *Node) BucketErr() error { return n.store.BucketErr() }

// BucketUse returns what this node does with the bucket; nil if it has none. It makes no call.
func (n *Node) BucketUse() *BucketUse { return n.store.BucketUse() }

// ProbeBucket writes, reads and deletes an object, and says what does not work. Without a bucket it is nil.
func (n *Node) ProbeBucket(ctx context.Context) error { return n.store.ProbeBucket(ctx) }

// StoreUsage returns what this node's data folder has. It reads no disk.
func (n *Node) StoreUsage() StoreUsage { return n.store.Usage() }
