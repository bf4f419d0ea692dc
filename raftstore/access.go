package raftstore

import (
	"context"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// IsOnlyMember reports whether this node is the only member of its cluster.
func (n *Node) IsOnlyMember() bool {
	all := n.raft.Members()
	return len(all) == 1 && string(all[0].ID) == n.raft.ID()
}

// ClockErrors returns how far the clock of each gateway was ahead of the cluster's at its newest
// point.
func (n *Node) ClockErrors() map[string]time.Duration {
	return consensus.View(n.raft, (*meta.State).ClockErrors)
}

// Dial returns a client that calls the cluster as this node. The caller closes it.
func (n *Node) Dial() (*rpc.Client, error) {
	return rpc.Dial(rpc.ClientOptions{Addresses: []string{n.raft.Address()}, TLS: n.opt.TLS})
}

// DialAs returns a client with the node's identity, for a process that is also a gateway. The
// caller closes it.
func DialAs(n *Node) (*rpc.Client, error) {
	return n.Dial()
}

// Device returns a volume at a point as a read-only device, from this node's copy. Errors:
// replica.ErrNotIngested when the copy does not have the point, replica.ErrNoVolume.
func (n *Node) Device(p ident.Point, v ident.VolumeID) (target.Device, error) {
	rd, err := n.store.Copies.Point(p)
	if err != nil {
		return nil, err
	}
	return rd.Device(v)
}

// LocalReader returns a reader of a volume at a point, which saves this process the calls to the
// cluster for content that the node has on its own disks. It may still be used after Close.
func (n *Node) LocalReader(p ident.Point, v ident.VolumeID) *replica.LocalReader {
	return n.store.Copies.LocalReader(p, v)
}

// Find returns a kept point, or rpc.ErrUnknown if this node does not know it.
func (n *Node) Find(p ident.Point) (meta.Entry, error) {
	return consensus.Try(n.raft, func(s *meta.State) (meta.Entry, error) { return s.Find(p) })
}

// Err returns the error that has stopped the node, or nil while it is working.
func (n *Node) Err() error {
	_, err := n.raft.Applied()
	return err
}

// TransferLeadership makes another voter the leader. It does nothing on a node that does not lead.
func (n *Node) TransferLeadership() error {
	if !n.raft.Elected() {
		return nil
	}
	return n.members.Membership.TransferLeadership()
}

// Name returns the node's name.
func (n *Node) Name() string { return n.raft.Name() }

// ID returns the node's Raft server ID, which contains the UUID of its data directory.
func (n *Node) ID() string { return n.raft.ID() }

// Address is where the node answers Raft and RPC, HOST:PORT as others reach it.
func (n *Node) Address() string { return n.raft.Address() }

// Cluster returns the cluster that the node's certificate belongs to.
func (n *Node) Cluster() ident.ClusterID { return n.raft.Cluster() }

// LeaderAddress returns where the leader answers, "" while none is known.
func (n *Node) LeaderAddress() string { return n.raft.LeaderAddress() }

// Leading reports whether this node is the leader and ready to handle calls.
func (n *Node) Leading() bool { return n.raft.Leading() }

// WaitReady returns when the cluster exists, and this node is a member and knows the leader.
func (n *Node) WaitReady(ctx context.Context) error { return n.raft.WaitReady(ctx) }

// Removed reports whether the cluster has notified this node that it is no longer a member.
func (n *Node) Removed() bool { return n.raft.Discovery.Removed() }

// Contact asks all members when a gateway last called them. It takes two seconds if a member does
// not answer.
func (n *Node) Contact(ctx context.Context, gateway string) contact.Contact {
	return n.members.Reports.Contact(ctx, gateway)
}

// KnownContact is like Contact, but makes no call. It relies on the calls that the other members
// have relayed with their reports.
func (n *Node) KnownContact(gateway string) contact.Contact {
	return n.contacts.Of(gateway, n.contacts.ListeningTime())
}

// ApplyReplicationFactor applies Options.ReplicationFactor to a cluster whose only member is this
// node, so that a cluster that was created with a single copy can grow. The change is committed on
// return.
func (n *Node) ApplyReplicationFactor(ctx context.Context) error {
	return n.members.Membership.ApplyReplicationFactor(ctx)
}

// Status describes the cluster as this node knows it. It asks the other nodes for their reports. A
// node that does not answer within two seconds counts as unreachable.
func (n *Node) Status(ctx context.Context) (*rpc.StatusReply, error) {
	return n.services.status.Describe(ctx, meta.Subject{}, nil)
}

// NamePlace tells the node that its own administrator has chosen a place for a disk of a group, so
// that Options.Unlisted does not apply. Call it before the disk is added.
func (n *Node) NamePlace(group ident.GroupID, place string) { n.store.NamePlace(group, place) }

// IndexErr returns an error with advice if the snapshot index was found to be damaged while the
// node was running.
func (n *Node) IndexErr() error { return n.store.Copies.IndexErr() }

// BucketErr returns the error that keeps this node from using the bucket. It is nil if no bucket is
// configured.
func (n *Node) BucketErr() error { return n.store.BucketErr() }

// BucketUse returns this node's use of the bucket, or nil if none is configured. It sends no
// request.
func (n *Node) BucketUse() *BucketUse { return n.store.BucketUse() }

// ProbeBucket writes, reads and deletes a test object. It returns nil if no bucket is configured.
func (n *Node) ProbeBucket(ctx context.Context) error { return n.store.ProbeBucket(ctx) }

// StoreUsage describes the packs in this node's data directory. It does not read the disk.
func (n *Node) StoreUsage() StoreUsage { return n.store.Usage() }
