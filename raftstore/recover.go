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
)

// ErrRaftThere says that a node still has what its cluster has agreed on.
var ErrRaftThere = errors.New("what the cluster has agreed on is there")

// ErrBucketNeeded says that Recover was not given the bucket of a cluster that has one: it would go on without the points there.
var ErrBucketNeeded = errors.New("the cluster keeps its packs in a bucket, and none is given")

// ErrOwnKeyRevoked says that Recover was given a certificate that no node which joins would accept.
var ErrOwnKeyRevoked = errors.New("the cluster has revoked this node's certificate")

// Recovered is what Recover has found.
type Recovered struct {
	index.Rebuilt
	Groups []meta.Group // with their newest points
}

// Recover makes a cluster of one node out of what is left of one whose agreement is lost: the node's store packs, and what the bucket
// tells, if there is one. All other nodes of the cluster must be gone for good. Of opt what Open takes counts. The node must not run;
// DataDir may be empty when there is a bucket. ErrRaftThere, unless aside says that Raft's folder is to be put aside. No pack is removed;
// a call that was cut off is made again.
func Recover(ctx context.Context, opt Options, aside bool, report func(done, of int64)) (out Recovered, err error) {
	if err := opt.complete(); err != nil {
		return out, err
	}
	self, err := port.OwnIdentity(opt.TLS, opt.Name)
	if err != nil {
		return out, err
	}
	f, err := consensus.OpenFolder(opt.DataDir, self, aside, opt.Logger)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if there, err := f.RaftThere(); err != nil || there && !aside {
		return out, errors.Join(err, fmt.Errorf("%w: %s", ErrRaftThere, f.Path("raft")))
	}
	known := f.Notes()
	if !opt.Bucket.Enabled() && slices.ContainsFunc(known, func(s *meta.State) bool { return !s.Objects.Bucket().IsZero() }) {
		return out, ErrBucketNeeded
	}
	r, err := recovery.Open(ctx, opt.DataDir, f.Identity, opt.Encryption, opt.Bucket, opt.Logger)
	if err != nil {
		return out, err
	}
	defer r.Close()
	known = slices.Concat(r.States(), known)
	if k, _ := meta.NewestRoster(known).Find(self.Key); k.Standing == meta.Revoked {
		return out, ErrOwnKeyRevoked
	}
	if out.Rebuilt, err = r.RebuildIndex(ctx, true, report); err != nil {
		return out, err
	}
	address := cmp.Or(opt.Advertise, opt.Listen)
	s, err := r.State(ctx, &meta.Remnant{Cluster: f.Identity.Cluster, Replicas: uint32(opt.ReplicationFactor), KeepLast: uint32(opt.KeepLast),
		Node: meta.Node{Name: opt.Name, ID: f.Identity.Server(), Address: address}, KeepLastSet: opt.keepLastSet, Noted: f.Notes(), Key: self.Key})
	if err != nil {
		return out, err
	}
	out.Groups = s.Groups()
	return out, f.FoundFrom(s, address)
}

// RebuildIndex makes the snapshot index of a node that does not run anew from the store packs in its data folder, and from what its
// bucket tells, if it has one. The old index is kept beside it (replica.IndexBefore). report is called with the bytes of packs read
// so far and of all.
func RebuildIndex(ctx context.Context, dataDir string, e Encryption, b Bucket, log *slog.Logger, report func(done, of int64)) (out index.Rebuilt, err error) {
	f, err := consensus.ReadIdentity(dataDir)
	if err != nil {
		return out, fmt.Errorf("%s is not the folder of a provider node: %w", dataDir, err)
	}
	lock, err := consensus.LockFolder(dataDir)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	r, err := recovery.Open(ctx, dataDir, f, e, b, log)
	if err != nil {
		return out, err
	}
	defer r.Close()
	return r.RebuildIndex(ctx, false, report)
}
