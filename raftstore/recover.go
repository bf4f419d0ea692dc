package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/raftdisk"
)

// RaftBefore is the folder, in a node's, to which Recover moves what is left of Raft's; with a number behind it if that is taken.
const RaftBefore = "raft.before"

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
	n := &Node{opt: opt, log: opt.Logger}
	if err := n.openRemainingFolder(aside); err != nil {
		return out, errors.Join(err, closeLock(n.lock))
	}
	defer func() { err = errors.Join(err, closeLock(n.lock)) }()
	if there, err := n.raftThere(); err != nil || there && !aside {
		return out, errors.Join(err, fmt.Errorf("%w: %s", ErrRaftThere, n.path("raft")))
	}
	known := n.notes()
	if !opt.Bucket.set() && slices.ContainsFunc(known, func(s *meta.State) bool { return !s.Bucket().IsZero() }) {
		return out, ErrBucketNeeded
	}
	r, err := openRemains(ctx, opt.DataDir, n.folder, opt.Encryption, opt.Bucket, n.log)
	if err != nil {
		return out, err
	}
	defer r.close()
	if r.pasts != nil {
		known = slices.Concat(r.pasts.told, known)
	}
	if k, _ := meta.NewestRoster(known).Find(n.self.key); k.Standing == meta.Revoked {
		return out, ErrOwnKeyRevoked
	}
	if out.Rebuilt, err = r.rebuildIndex(ctx, true, report); err != nil {
		return out, err
	}
	s, err := r.state(ctx, n)
	if err != nil {
		return out, err
	}
	out.Groups = s.Groups()
	return out, n.foundFrom(s)
}

// openRemainingFolder is openFolder for one that may not say any more who it is: with Raft's folder put aside it is a new node's.
func (n *Node) openRemainingFolder(aside bool) error {
	err := n.openFolder()
	if !errors.Is(err, errNameless) || !aside {
		return err
	}
	if err := errors.Join(n.putRaftAside(), removeIfThere(n.path(identityFile)), closeLock(n.lock)); err != nil {
		return err
	}
	return n.openFolder()
}

func removeIfThere(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func closeLock(f *os.File) error {
	if f == nil {
		return nil
	}
	return f.Close()
}

// raftThere reports whether the node's folder holds something that the cluster has agreed on, or what can not be read.
func (n *Node) raftThere() (bool, error) {
	if _, err := os.Stat(n.path("raft")); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	log := raftLogger(n.log)
	wal, err := raftdisk.Open(raftdisk.Options{Dir: n.path("raft/log"), Logger: log})
	if err != nil {
		return true, nil
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(n.path("raft"), snapshotsKept, log)
	there := true
	if err == nil {
		there, err = agreed(wal, snaps)
	}
	return there, errors.Join(err, wal.Close())
}

// state is what the node goes on with: the points that its index has.
func (r *remains) state(ctx context.Context, n *Node) (*meta.State, error) {
	left := &meta.Remnant{Cluster: n.folder.Cluster, Replicas: uint32(n.opt.ReplicationFactor), KeepLast: uint32(n.opt.KeepLast),
		Node: meta.Node{Name: n.opt.Name, ID: n.folder.server(), Address: n.recoveredAddress()}, Objects: map[uint32]bool{},
		KeepLastSet: n.opt.keepLastSet, Noted: n.notes(), Key: n.self.key}
	db, err := index.Open(filepath.Join(r.opt.Dir, "index"), index.Options{Logger: n.log})
	if err != nil {
		return nil, err
	}
	left.Points, err = leftPoints(db)
	for no, u := range db.Packs.All() {
		if storepack.IsShared(no) && u.Live > 0 {
			left.Objects[no&^storepack.Shared] = true
		}
	}
	if err = errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	if r.pasts != nil {
		left.Told, left.Bucket = r.pasts.told, ident.NewUUID()
		// From here on nodes of the old cluster, should one still run, find a bucket that is not theirs.
		if err := r.pasts.bucket.Rename(ctx, left.Bucket); err != nil {
			return nil, err
		}
	}
	return left.State()
}

func (n *Node) recoveredAddress() string {
	if n.opt.Advertise != "" {
		return n.opt.Advertise
	}
	return n.opt.Listen
}

func leftPoints(db *index.DB) ([]meta.LeftPoint, error) {
	groups, err := db.Points.Groups()
	var out []meta.LeftPoint
	for _, g := range groups {
		err = errors.Join(err, db.Points.Numbers(g, func(number uint64, _ bool) error {
			p, err := db.Points.Point(g, number)
			if err == nil {
				out = append(out, meta.LeftPoint{Group: g, Number: number, Commit: string(p.Commit)})
			}
			return err
		}))
	}
	return out, err
}

// foundFrom founds a cluster with this node as its only member that has agreed on s: by a snapshot of Raft, which is there whole or not
// at all. What was there of Raft is put aside.
func (n *Node) foundFrom(s *meta.State) error {
	if err := n.putRaftAside(); err != nil {
		return fmt.Errorf("put Raft's folder aside: %w", err)
	}
	log := raftLogger(n.log)
	if err := n.keepOwnName(log); err != nil {
		return err
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(n.path("raft"), snapshotsKept, log)
	if err != nil {
		return fmt.Errorf("raft snapshots: %w", err)
	}
	at := raft.ServerAddress(n.recoveredAddress())
	_, transport := raft.NewInmemTransport(at) // encodes the address
	members := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.folder.server()), Address: at}}}
	sink, err := snaps.Create(raft.SnapshotVersionMax, 1, 1, members, 1, transport)
	if err != nil {
		return fmt.Errorf("raft snapshots: %w", err)
	}
	return errors.Join(snapshot{s}.Persist(sink), durable.SyncFolder(n.opt.DataDir))
}

// keepOwnName begins a log that knows whose it is.
func (n *Node) keepOwnName(log hclog.Logger) error {
	wal, err := raftdisk.Open(raftdisk.Options{Dir: n.path("raft/log"), Logger: log})
	if err != nil {
		return err
	}
	return errors.Join(keepIdentity(wal, n.folder), wal.Close())
}

// aside is a name that nothing has yet.
func (n *Node) aside() string {
	name := n.path(RaftBefore)
	for i := 2; ; i++ {
		if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			return name
		}
		name = fmt.Sprintf("%s.%d", n.path(RaftBefore), i)
	}
}

// putRaftAside prepares for another cluster's log.
func (n *Node) putRaftAside() error {
	if err := n.moveRaftAside(); err != nil {
		return err
	}
	// How far deletions had come in a log that is not there any more.
	return removeIfThere(n.path("freed"))
}

// moveRaftAside leaves no folder of Raft's. One that holds something is kept under another name.
func (n *Node) moveRaftAside() error {
	there, err := n.raftThere()
	if err != nil {
		return err
	}
	if there {
		return durable.Rename(n.path("raft"), n.aside())
	}
	return os.RemoveAll(n.path("raft"))
}
