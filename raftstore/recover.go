package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/internal/recovery"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
)

// ErrRaftStateExists means that a node still has its Raft state.
var ErrRaftStateExists = errors.New("the node still has its Raft state")

// ErrBucketNeeded means that the cluster uses a bucket and Recover was not given it. The points in
// the bucket would be lost.
var ErrBucketNeeded = errors.New("the cluster keeps its packs in a bucket, and none is given")

// ErrOwnKeyRevoked means that Recover was given a revoked certificate, which no joining node would
// accept.
var ErrOwnKeyRevoked = errors.New("the cluster has revoked this node's certificate")

// ErrWouldDrop means that Recover has changed nothing, because it would have dropped the points in
// Recovered.Dropped.
var ErrWouldDrop = recovery.ErrWouldDrop

// Force lifts the safeguards of Recover.
type Force struct {
	RaftAside  bool // existing Raft state is moved aside
	AcceptLoss bool // retained points may be dropped
}

// Rebuilt is the result of RebuildIndex.
type Rebuilt = recovery.Result

// Recovered is the result of Recover.
type Recovered struct {
	recovery.Outcome
	Groups []meta.Group // those that have points, or need a retention rule
}

// Recover creates a cluster of one node from the remains of a cluster that has lost its Raft state:
// the node's store packs and, if there is a bucket, the manifests in it. All other nodes must be
// permanently gone, and this node must be stopped. opt is the same as for Open. The data directory
// may be empty if there is a bucket.
//
// Recover keeps an intact index, and points that have lost blocks. Unless forced, it stops with
// ErrRaftStateExists or ErrWouldDrop. It removes no pack, and can be called again after an
// interruption.
func Recover(ctx context.Context, opt Options, force Force, report func(done, of int64)) (out Recovered, err error) {
	if err := opt.complete(); err != nil {
		return out, err
	}

	self, err := port.OwnIdentity(opt.TLS, opt.Name)
	if err != nil {
		return out, err
	}

	f, err := consensus.OpenDataDir(opt.DataDir, self, force.RaftAside, opt.Logger)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	if there, err := f.HasRaftState(); err != nil || there && !force.RaftAside {
		return out, errors.Join(err, fmt.Errorf("%w: %s", ErrRaftStateExists, f.Path("raft")))
	}

	known := f.SavedStates()
	if !opt.Bucket.Enabled() && slices.ContainsFunc(known, func(s *meta.State) bool { return !s.Objects.Bucket().IsZero() }) {
		return out, ErrBucketNeeded
	}

	r, err := recovery.Open(ctx, opt.DataDir, f.Identity, opt.Encryption, opt.Bucket, true, opt.Logger)
	if err != nil {
		return out, err
	}
	defer r.Close()

	known = slices.Concat(r.States(), known)
	if k, _ := meta.NewestRoster(known).Find(self.Key); k.Standing == meta.Revoked {
		return out, ErrOwnKeyRevoked
	}

	address := cmp.Or(opt.Advertise, opt.Listen)
	in := &meta.RecoveryInput{
		Cluster:     f.Identity.Cluster,
		Replicas:    uint32(opt.ReplicationFactor),
		KeepLast:    uint32(opt.KeepLast),
		Node:        meta.Node{Name: opt.Name, ID: f.Identity.Server(), Address: address},
		KeepLastSet: opt.keepLastSet,
		Saved:       f.SavedStates(),
		Key:         self.Key,
	}

	var s *meta.State
	if s, out.Outcome, err = r.Recover(ctx, in, force.AcceptLoss, report); err != nil {
		return out, err
	}

	out.Groups = slices.DeleteFunc(s.Groups(), func(g meta.Group) bool { return g.Points == 0 && g.KeepLast > 0 })
	return out, f.BootstrapFrom(s, address)
}

// RebuildIndex rebuilds the snapshot index of a stopped node from the store packs in its data
// directory and, if it has a bucket, from the manifests there. The old index is kept next to the
// new one (replica.OldIndexDir). report is called with the bytes of packs read so far and their
// total.
func RebuildIndex(ctx context.Context, dataDir string, e Encryption, b Bucket, log *slog.Logger, report func(done, of int64)) (out Rebuilt, err error) {
	f, err := consensus.ReadIdentity(dataDir)
	if err != nil {
		return out, fmt.Errorf("%s is not the directory of a provider node: %w", dataDir, err)
	}

	lock, err := consensus.LockDataDir(dataDir)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()

	r, err := recovery.Open(ctx, dataDir, f, e, b, false, log)
	if err != nil {
		return out, err
	}
	defer r.Close()
	return r.RebuildIndex(ctx, false, report)
}

// rebuildIndex rebuilds the damaged index of a node that is starting. It keeps what earlier
// rebuilds have set aside.
func (n *Node) rebuildIndex(ctx context.Context, opt replica.Options, report func(done, of int64)) (index.Rebuilt, error) {
	r, err := recovery.OpenWith(ctx, opt, n.folder.Identity, n.opt.Bucket, false)
	if err != nil {
		return index.Rebuilt{}, err
	}
	defer r.Close()
	out, err := r.RebuildIndex(ctx, true, report)
	return out.Rebuilt, err
}
