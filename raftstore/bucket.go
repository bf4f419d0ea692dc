package raftstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/past"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// Bucket says where the nodes of a cluster keep their store packs together. All nodes of a cluster have the same one.
type Bucket struct {
	Address      string        // http[s]://HOST[:PORT]/BUCKET[/PREFIX]; "": none
	Region       string        // default: the one that the server names
	CAFile       string        // certificates of the server's authority, PEM; default: those of the system
	Credentials  string        // file with the keys; default: the environment
	Role         bool          // the keys are those of the machine's role
	RoleEndpoint string        // as in bucket.Account
	CacheBytes   int64         // of local disk, for what was read; default 1 GiB; below 0: none
	LiftAfter    time.Duration // how long a store pack that is not full waits for the bucket; default 1 min
	LocalMax     int64         // bytes of content that may wait on a node for the bucket; default 8 GiB

	client         bucket.Client // tests replace it
	orphanAge      time.Duration // default objectStrayAge
	orphanInterval time.Duration // default objectStrayEvery
	callTimeout    time.Duration
}

// What is done with objects that nobody has agreed on.
const (
	orphanAgeDefault      = 24 * time.Hour // they may be about to be agreed on, before
	orphanIntervalDefault = time.Hour      // they are looked for
)

func (b *Bucket) set() bool { return b.Address != "" || b.client != nil }

func (b *Bucket) complete() {
	if b.CacheBytes == 0 {
		b.CacheBytes = 1 << 30
	}
	if b.LocalMax <= 0 {
		b.LocalMax = 8 << 30
	}
	if b.orphanAge <= 0 {
		b.orphanAge = orphanAgeDefault
	}
	if b.orphanInterval <= 0 {
		b.orphanInterval = orphanIntervalDefault
	}
}

// clusterBucket is the cluster's bucket as this node uses it.
type clusterBucket struct {
	*bucket.Bucket

	raft     *consensus.Server
	peers    *port.Peers
	fault    func(step) error
	register func(context.Context, *peer.ShareRequest) (*peer.ShareReply, error) // at this node, when it leads

	mu sync.Mutex
	id ident.UUID // of the bucket, once it was read
}

var _ replica.Bucket = (*clusterBucket)(nil)

// connect returns the part of the bucket that belongs to the cluster of a node's folder. It makes no call.
func (b *Bucket) connect(f consensus.FolderIdentity, cache *bucket.Cache, log *slog.Logger) (*bucket.Bucket, error) {
	client, name, prefix := b.client, "", ""
	if client == nil {
		a, err := bucket.ParseAddress(b.Address)
		if err != nil {
			return nil, err
		}
		account, err := bucket.Account{File: b.Credentials, Role: b.Role, RoleEndpoint: b.RoleEndpoint}.Credentials()
		if err != nil {
			return nil, err
		}
		if client, err = bucket.NewS3(bucket.S3Options{Address: a, Keys: account, Region: b.Region, CAFile: b.CAFile}); err != nil {
			return nil, err
		}
		name, prefix = a.Bucket, a.Prefix
	}
	return bucket.New(bucket.Options{Client: client, Cluster: f.Cluster, Node: f.Name, Name: name, Prefix: prefix, Cache: cache,
		CallTimeout: b.callTimeout, Logger: log})
}

// identity returns the identity of the bucket, which it compares with the one that the cluster has agreed on. Only a
// cluster that has nothing in a bucket yet gives one an identity.
func (p *clusterBucket) identity(ctx context.Context) (ident.UUID, error) {
	if consensus.View(p.raft, (*meta.State).Cluster).IsZero() {
		return ident.UUID{}, fmt.Errorf("%w: this node does not know yet what the cluster has agreed on", rpc.ErrNoQuorum)
	}
	agreed := consensus.View(p.raft, func(st *meta.State) ident.UUID { return st.Objects.Bucket() })
	p.mu.Lock()
	id := p.id
	p.mu.Unlock()
	if id.IsZero() || !agreed.IsZero() && id != agreed {
		var err error
		if agreed.IsZero() {
			id, err = p.awaitIdentity(ctx)
		} else {
			id, err = p.Bucket.Identity(ctx, false)
		}
		if errors.Is(err, bucket.ErrNotFound) {
			return id, fmt.Errorf("%w: it has no identity, the store packs of this cluster are in bucket %s", errOtherBucket, agreed)
		}
		if err != nil {
			return id, err
		}
		p.mu.Lock()
		p.id = id
		p.mu.Unlock()
	}
	if !agreed.IsZero() && id != agreed {
		return id, fmt.Errorf("%w: it is %s, the store packs of this cluster are in %s", errOtherBucket, id, agreed)
	}
	return id, nil
}

// refreshIdentity is identity of a bucket that may have been given to another cluster since: before anything is deleted there, or told of
// groups.
func (p *clusterBucket) refreshIdentity(ctx context.Context) (ident.UUID, error) {
	p.mu.Lock()
	p.id = ident.UUID{}
	p.mu.Unlock()
	return p.identity(ctx)
}

// errUnknownGroups says that this cluster knows nothing of what it has in the bucket, and would take it for rubbish.
var errUnknownGroups = fmt.Errorf("%w: it tells of groups of this cluster, which has forgotten them: weir provider recover brings them back", bucket.ErrRefused)

// How often, and how long, a node looks whether the leader has given the bucket its identity.
const (
	identityPoll = 200 * time.Millisecond
	identityWait = 10 * bucketInterval
)

// errNoIdentity says that the leader of the cluster has not been at this bucket.
var errNoIdentity = fmt.Errorf("%w: the leader of the cluster has not used it yet; give all nodes the same s3 settings", bucket.ErrAway)

// assignIdentity gives a bucket that the cluster has not agreed on yet its identity. Only the leader does, so that a node with the address of
// another bucket finds none there; with the first object Raft makes it the cluster's.
func (p *clusterBucket) assignIdentity(ctx context.Context) error {
	p.mu.Lock()
	known := !p.id.IsZero()
	p.mu.Unlock()
	if known || !consensus.View(p.raft, func(st *meta.State) ident.UUID { return st.Objects.Bucket() }).IsZero() {
		return nil
	}
	if err := errors.Join(p.checkGroupsKnown(ctx), p.raft.Consistent(ctx)); err != nil {
		return err
	}
	id, err := p.Bucket.Identity(ctx, consensus.View(p.raft, func(st *meta.State) ident.UUID { return st.Objects.Bucket() }).IsZero())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.id = id
	return err
}

// awaitIdentity waits for the identity that the leader gives.
func (p *clusterBucket) awaitIdentity(ctx context.Context) (ident.UUID, error) {
	if err := p.checkGroupsKnown(ctx); err != nil {
		return ident.UUID{}, err
	}
	for range identityWait / identityPoll {
		if id, err := p.Bucket.Identity(ctx, false); !errors.Is(err, bucket.ErrNotFound) {
			return id, err
		}
		if err := backoff.Sleep(ctx, identityPoll); err != nil {
			return ident.UUID{}, err
		}
	}
	return ident.UUID{}, errNoIdentity
}

// checkGroupsKnown returns errForgotten when the bucket tells of groups that this cluster does not know.
func (p *clusterBucket) checkGroupsKnown(ctx context.Context) error {
	groups, err := past.Groups(ctx, p.Bucket)
	for _, g := range groups {
		if consensus.View(p.raft, func(s *meta.State) bool { _, err := s.Group(g); return err != nil && !s.Deleted(g) }) {
			return errUnknownGroups
		}
	}
	return err
}

// errOtherBucket says that what is configured is not where the cluster's store packs are. What it lacks is not lost.
var errOtherBucket = fmt.Errorf("%w: this is not the bucket of the cluster", bucket.ErrRefused)

// Fetch implements replica.Bucket. That another bucket lacks an object says nothing.
func (p *clusterBucket) Fetch(ctx context.Context, id pack.ID, off, n uint32) ([]byte, error) {
	if _, err := p.identity(ctx); err != nil {
		return nil, err
	}
	return p.Bucket.Fetch(ctx, id, off, n)
}

// Check implements replica.Bucket.
func (p *clusterBucket) Check(ctx context.Context, id pack.ID, size uint32) error {
	if _, err := p.identity(ctx); err != nil {
		return err
	}
	return p.Bucket.Check(ctx, id, size)
}

// Put implements replica.Bucket.
func (p *clusterBucket) Put(ctx context.Context, content []byte) (pack.ID, error) {
	if _, err := p.identity(ctx); err != nil {
		return pack.ID{}, err
	}
	if err := p.fault(stepBeforeObjectUpload); err != nil {
		return pack.ID{}, err
	}
	id, err := p.Bucket.Put(ctx, content)
	if err == nil {
		err = p.fault(stepAfterObjectUpload)
	}
	return id, err
}

// Keys implements replica.Bucket.
func (p *clusterBucket) Keys(ctx context.Context) ([]keys.ID, error) {
	if _, err := p.identity(ctx); err != nil {
		return nil, err
	}
	return p.Bucket.Keys(ctx)
}

// Key implements replica.Bucket.
func (p *clusterBucket) Key(ctx context.Context, id keys.ID) ([]byte, error) {
	if _, err := p.identity(ctx); err != nil {
		return nil, err
	}
	return p.Bucket.Key(ctx, id)
}

// PutKey implements replica.Bucket.
func (p *clusterBucket) PutKey(ctx context.Context, id keys.ID, wrapped []byte, fresh bool) error {
	if _, err := p.identity(ctx); err != nil {
		return err
	}
	if err := p.fault(stepBeforeKeyUpload); err != nil {
		return err
	}
	err := p.Bucket.PutKey(ctx, id, wrapped, fresh)
	if err == nil {
		err = p.fault(stepAfterKeyUpload)
	}
	return err
}

// About implements replica.Bucket: by a snapshot of what the State knows of the group.
func (p *clusterBucket) About(g ident.GroupID) ([]byte, error) {
	if !p.raft.Running() {
		return nil, fmt.Errorf("%w: this node does not know yet what the cluster has agreed on", rpc.ErrNoQuorum)
	}
	s, err := consensus.Try(p.raft, func(s *meta.State) (*meta.State, error) { return s.Only(g) })
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	_, err = s.WriteTo(&b)
	return b.Bytes(), err
}

// PutPast implements replica.Bucket.
func (p *clusterBucket) PutPast(ctx context.Context, name string, content []byte) error {
	if _, err := p.refreshIdentity(ctx); err != nil {
		return err
	}
	if err := p.fault(stepBeforeManifestUpload); err != nil {
		return err
	}
	err := p.Bucket.PutPast(ctx, name, content)
	if err == nil {
		err = p.fault(stepAfterManifestUpload)
	}
	return err
}

// DeletePast implements replica.Bucket.
func (p *clusterBucket) DeletePast(ctx context.Context, name string) error {
	if _, err := p.refreshIdentity(ctx); err != nil {
		return err
	}
	return p.Bucket.DeletePast(ctx, name)
}

// Add implements replica.Bucket.
func (p *clusterBucket) Add(ctx context.Context, g ident.GroupID, o storepack.Object) (uint32, error) {
	id, err := p.identity(ctx)
	if err != nil {
		return 0, err
	}
	req := &peer.ShareRequest{Bucket: id[:], Group: g.UUID[:], Id: o.ID[:], Size: o.Size, Catalogue: o.Catalogue, Newest: o.Newest}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var r *peer.ShareReply
	switch addr := p.raft.LeaderAddress(); addr {
	case "":
		return 0, fmt.Errorf("%w: no leader is known", rpc.ErrNoQuorum)
	case p.raft.Address():
		r, err = p.register(ctx, req)
	default:
		r, err = port.Call(ctx, p.peers, addr, func(ctx context.Context, cc grpc.ClientConnInterface) (*peer.ShareReply, error) {
			return peer.NewPeerClient(cc).Share(ctx, req)
		})
	}
	if err == nil {
		err = p.fault(stepObjectRegistered)
	}
	if err != nil {
		return 0, fmt.Errorf("have object %s agreed on: %w", o.ID, err)
	}
	return r.GetNumber() | storepack.Shared, nil
}

// Self implements replica.Bucket.
func (p *clusterBucket) Self() ident.UUID { return p.raft.FolderID() }

// Rank implements replica.Bucket: the replicas of a group in an order of its own.
func (p *clusterBucket) Rank(g ident.GroupID) int {
	info, err := consensus.Try(p.raft, func(s *meta.State) (meta.Group, error) { return s.Group(g) })
	if err != nil {
		return -1
	}
	rank := func(name string) uint64 {
		h := fnv.New64a()
		_, _ = h.Write(g.UUID[:]) // a hash never fails
		_, _ = h.Write([]byte(name))
		return h.Sum64()
	}
	names := slices.Clone(info.Replicas)
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a, b)) })
	return slices.Index(names, p.raft.Name())
}

// open gets ready to use the bucket, with a cache in the folder. It makes no call: a node starts without it.
func (b *Bucket) open(f *consensus.Folder, log *slog.Logger) (_ *bucket.Bucket, err error) {
	var cache *bucket.Cache
	if b.CacheBytes > 0 {
		if cache, err = bucket.OpenCache(f.Path("cache"), b.CacheBytes); err != nil {
			return nil, err
		}
	}
	return b.connect(f.Identity, cache, log)
}
