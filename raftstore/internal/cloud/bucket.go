package cloud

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
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// Config configures the S3 bucket in which the nodes keep their store packs. All nodes of a cluster
// use the same bucket.
type Config struct {
	Address      string        // http[s]://HOST[:PORT]/BUCKET[/PREFIX]; "": none
	Region       string        // default: the one that the server names
	CAFile       string        // certificates of the server's authority, PEM; default: those of the system
	Credentials  string        // file with the keys; default: the environment
	Role         bool          // the keys are those of the machine's role
	RoleEndpoint string        // as in bucket.Account
	CacheBytes   int64         // size of the read cache on the local disk; default 1 GiB; negative: no cache
	LiftAfter    time.Duration // how long a store pack that is not full waits before upload; default 1 min
	LocalMax     int64         // bytes of content that may wait for upload on a node; default 8 GiB

	// Undecided means that the node has no key, and nobody has chosen to store plain data. The node
	// then uses only a bucket in which the cluster has objects already.
	Undecided bool

	Client         bucket.Client // replaces the S3 client in tests
	OrphanAge      time.Duration // default 24 h; set only by tests
	OrphanInterval time.Duration // default 1 h; set only by tests
}

// An orphan is an object that was uploaded but never registered in the State.
const (
	orphanAgeDefault      = 24 * time.Hour // a younger object may still be about to be registered
	orphanIntervalDefault = time.Hour      // time between searches for orphans
)

// Enabled reports whether a bucket is configured.
func (b *Config) Enabled() bool { return b.Address != "" || b.Client != nil }

// SetDefaults fills in the fields that are zero.
func (b *Config) SetDefaults() {
	if b.CacheBytes == 0 {
		b.CacheBytes = 1 << 30
	}
	if b.LocalMax <= 0 {
		b.LocalMax = 8 << 30
	}
	if b.OrphanAge <= 0 {
		b.OrphanAge = orphanAgeDefault
	}
	if b.OrphanInterval <= 0 {
		b.OrphanInterval = orphanIntervalDefault
	}
}

// Bucket is this node's access to the cluster's bucket. It checks that the configured bucket is the
// cluster's before it trusts an answer or changes anything, and registers uploaded objects with the
// leader.
type Bucket struct {
	remote *bucket.Bucket

	raft     *consensus.Server
	peers    *port.Peers
	fault    fault.Hook
	config   Config
	register func(context.Context, *peer.ShareRequest) (*peer.ShareReply, error) // used while this node is the leader

	mu sync.Mutex
	id ident.UUID // the bucket's identity, once it has been read
}

// registerTimeout limits the call that asks the leader to register an object.
const registerTimeout = 60 * time.Second

// Open prepares the bucket for use, with a cache in the data directory, and makes collector its
// Collector. It sends no request, so a node can start while the bucket is unreachable.
func Open(c Config, dir *consensus.DataDir, peers *port.Peers, collector *Collector) (_ *Bucket, err error) {
	var cache *bucket.Cache
	if c.CacheBytes > 0 {
		if cache, err = bucket.OpenCache(dir.Path("cache"), c.CacheBytes); err != nil {
			return nil, err
		}
	}

	remote, err := c.Connect(dir.Identity, cache, collector.log)
	if err != nil {
		return nil, err
	}

	collector.bucket = &Bucket{
		remote:   remote,
		raft:     collector.raft,
		peers:    peers,
		fault:    collector.fault,
		config:   c,
		register: collector.Share,
	}

	return collector.bucket, nil
}

// Config returns the configuration that the bucket was opened with.
func (p *Bucket) Config() Config { return p.config }

// Stats returns the counters of this node's requests. It sends none.
func (p *Bucket) Stats() bucket.Stats { return p.remote.Stats() }

// Probe checks the bucket's identity, and then writes, reads and deletes a test object.
func (p *Bucket) Probe(ctx context.Context) error {
	if _, err := p.identify(ctx); err != nil {
		return err
	}
	return p.remote.Probe(ctx)
}

// Cached implements replica.Bucket.
func (p *Bucket) Cached(id pack.ID, off, n uint32) []byte { return p.remote.Cached(id, off, n) }

// SetCached implements replica.Bucket.
func (p *Bucket) SetCached(id pack.ID, off uint32, content []byte) {
	p.remote.SetCached(id, off, content)
}

// Manifest implements replica.Bucket.
func (p *Bucket) Manifest(ctx context.Context, name string) ([]byte, error) {
	return p.remote.Manifest(ctx, name)
}

// Manifests implements replica.Bucket.
func (p *Bucket) Manifests(ctx context.Context, prefix string) ([]string, error) {
	return p.remote.Manifests(ctx, prefix)
}

var _ replica.Bucket = (*Bucket)(nil)

// Connect returns the part of the bucket that belongs to the cluster of a node's data directory. It
// sends no request.
func (b *Config) Connect(f consensus.DirIdentity, cache *bucket.Cache, log *slog.Logger) (*bucket.Bucket, error) {
	client, name, prefix := b.Client, "", ""
	if client == nil {
		a, err := bucket.ParseAddress(b.Address)
		if err != nil {
			return nil, err
		}

		account, err := bucket.Account{File: b.Credentials, Role: b.Role, RoleEndpoint: b.RoleEndpoint}.Credentials()
		if err != nil {
			return nil, err
		}

		if client, err = bucket.NewS3(bucket.S3Options{
			Address: a,
			Keys:    account,
			Region:  b.Region,
			CAFile:  b.CAFile,
		}); err != nil {
			return nil, err
		}

		name, prefix = a.Bucket, a.Prefix
	}

	return bucket.New(bucket.Options{
		Client:  client,
		Cluster: f.Cluster,
		Node:    f.Name,
		Name:    name,
		Prefix:  prefix,
		Cache:   cache,
		Logger:  log,
	})
}

// identify returns the bucket's identity, and fails if it differs from the one in the State. Only a
// cluster that has no objects yet assigns an identity to a bucket.
func (p *Bucket) identify(ctx context.Context) (ident.UUID, error) {
	if consensus.View(p.raft, (*meta.State).Cluster).IsZero() {
		return ident.UUID{}, fmt.Errorf("%w: this node has not caught up with the cluster yet", rpc.ErrNoQuorum)
	}

	agreed := consensus.View(p.raft, func(st *meta.State) ident.UUID { return st.Objects.Bucket() })
	if agreed.IsZero() && p.config.Undecided {
		return ident.UUID{}, errUndecided
	}

	p.mu.Lock()
	id := p.id
	p.mu.Unlock()

	if id.IsZero() || !agreed.IsZero() && id != agreed {
		var err error
		if agreed.IsZero() {
			id, err = p.awaitIdentity(ctx)
		} else {
			id, err = p.remote.Identity(ctx, false)
		}

		if errors.Is(err, bucket.ErrNotFound) {
			return id, fmt.Errorf("%w: it has no identity, the store packs of this cluster are in bucket %s", ErrOtherBucket, agreed)
		}
		if err != nil {
			return id, err
		}

		p.mu.Lock()
		p.id = id
		p.mu.Unlock()
	}

	if !agreed.IsZero() && id != agreed {
		return id, fmt.Errorf("%w: it is %s, the store packs of this cluster are in %s", ErrOtherBucket, id, agreed)
	}
	return id, nil
}

// refreshIdentity is identify without the cached identity, because the bucket may have been given
// to another cluster since. It is called before anything is deleted and before a manifest is
// written.
func (p *Bucket) refreshIdentity(ctx context.Context) (ident.UUID, error) {
	p.mu.Lock()
	p.id = ident.UUID{}
	p.mu.Unlock()
	return p.identify(ctx)
}

// errUnknownGroups means that the bucket holds groups that this cluster does not know. Their
// objects would be mistaken for orphans.
var errUnknownGroups = fmt.Errorf("%w: it lists groups of this cluster that the cluster no longer knows; %s", bucket.ErrRefused,
	shell.Step("to restore them, run", "weir provider recover"))

// How often and for how long a node checks whether the leader has assigned the bucket's identity.
const (
	identityPoll = 200 * time.Millisecond
	identityWait = 10 * bucketInterval
)

// errUndecided keeps plain data out of a new bucket; see Config.Undecided.
var errUndecided = fmt.Errorf("%w: nothing is uploaded to the new bucket, because its owner could read the data; "+
	"set encryption.key_file, or set encryption.new_packs to off to accept that, and restart the node", keys.ErrKey)

// errNoIdentity means that the cluster's leader has not used this bucket.
var errNoIdentity = fmt.Errorf("%w: the leader of the cluster has not used it yet; give all nodes the same s3 settings", bucket.ErrUnavailable)

// assignIdentity gives the bucket an identity if the State has none yet. Only the leader does this,
// so a node that is configured with a different bucket finds no identity there. Registering the
// first object records the identity in the State.
func (p *Bucket) assignIdentity(ctx context.Context) error {
	p.mu.Lock()
	known := !p.id.IsZero()
	p.mu.Unlock()

	if known || !consensus.View(p.raft, func(st *meta.State) ident.UUID { return st.Objects.Bucket() }).IsZero() {
		return nil
	}
	if p.config.Undecided {
		return errUndecided
	}
	if err := p.checkGroupsKnown(ctx); err != nil {
		return err
	}
	if err := p.raft.Consistent(ctx); err != nil {
		return err
	}

	id, err := p.remote.Identity(ctx, consensus.View(p.raft, func(st *meta.State) ident.UUID { return st.Objects.Bucket() }).IsZero())
	p.mu.Lock()
	defer p.mu.Unlock()

	p.id = id
	return err
}

// awaitIdentity waits until the leader has assigned the identity.
func (p *Bucket) awaitIdentity(ctx context.Context) (ident.UUID, error) {
	if err := p.checkGroupsKnown(ctx); err != nil {
		return ident.UUID{}, err
	}

	for range identityWait / identityPoll {
		if id, err := p.remote.Identity(ctx, false); !errors.Is(err, bucket.ErrNotFound) {
			return id, err
		}
		if err := backoff.Sleep(ctx, identityPoll); err != nil {
			return ident.UUID{}, err
		}
	}

	return ident.UUID{}, errNoIdentity
}

// checkGroupsKnown returns errUnknownGroups if the bucket has a manifest of a group that this
// cluster does not know.
func (p *Bucket) checkGroupsKnown(ctx context.Context) error {
	groups, err := manifest.Groups(ctx, p.remote)
	for _, g := range groups {
		if consensus.View(p.raft, func(s *meta.State) bool { _, err := s.Group(g); return err != nil && !s.Deleted(g) }) {
			return errUnknownGroups
		}
	}
	return err
}

// ErrOtherBucket means that the configured bucket is not the one with the cluster's store packs. An
// object that it lacks is not lost.
var ErrOtherBucket = fmt.Errorf("%w: this is not the bucket of the cluster", bucket.ErrRefused)

// Fetch implements replica.Bucket. It checks the identity first, so that an object missing from the
// wrong bucket is not reported as lost.
func (p *Bucket) Fetch(ctx context.Context, id pack.ID, off, n uint32) ([]byte, error) {
	if _, err := p.identify(ctx); err != nil {
		return nil, err
	}
	return p.remote.Fetch(ctx, id, off, n)
}

// Check implements replica.Bucket.
func (p *Bucket) Check(ctx context.Context, id pack.ID, size uint32) error {
	if _, err := p.identify(ctx); err != nil {
		return err
	}
	return p.remote.Check(ctx, id, size)
}

// Put implements replica.Bucket.
func (p *Bucket) Put(ctx context.Context, content []byte) (pack.ID, error) {
	if _, err := p.identify(ctx); err != nil {
		return pack.ID{}, err
	}
	if err := p.fault(fault.BeforeObjectUpload); err != nil {
		return pack.ID{}, err
	}
	id, err := p.remote.Put(ctx, content)
	if err == nil {
		err = p.fault(fault.AfterObjectUpload)
	}
	return id, err
}

// PutCatalogue implements replica.Bucket.
func (p *Bucket) PutCatalogue(ctx context.Context, id pack.ID, content []byte) error {
	if _, err := p.identify(ctx); err != nil {
		return err
	}
	return p.remote.PutCatalogue(ctx, id, content)
}

// Catalogue implements replica.Bucket.
func (p *Bucket) Catalogue(ctx context.Context, id pack.ID) ([]byte, error) {
	return p.remote.Catalogue(ctx, id)
}

// Sizes implements replica.Bucket.
func (p *Bucket) Sizes(ctx context.Context) (map[pack.ID]bucket.Sizes, error) {
	if _, err := p.identify(ctx); err != nil {
		return nil, err
	}
	return p.remote.Sizes(ctx)
}

// Keys implements replica.Bucket.
func (p *Bucket) Keys(ctx context.Context) ([]keys.ID, error) {
	if _, err := p.identify(ctx); err != nil {
		return nil, err
	}
	return p.remote.Keys(ctx)
}

// Key implements replica.Bucket.
func (p *Bucket) Key(ctx context.Context, id keys.ID) ([]byte, error) {
	if _, err := p.identify(ctx); err != nil {
		return nil, err
	}
	return p.remote.Key(ctx, id)
}

// PutKey implements replica.Bucket.
func (p *Bucket) PutKey(ctx context.Context, id keys.ID, wrapped []byte, fresh bool) error {
	if _, err := p.identify(ctx); err != nil {
		return err
	}
	if err := p.fault(fault.BeforeKeyUpload); err != nil {
		return err
	}
	err := p.remote.PutKey(ctx, id, wrapped, fresh)
	if err == nil {
		err = p.fault(fault.AfterKeyUpload)
	}
	return err
}

// GroupMetadata implements replica.Bucket. It returns a snapshot of the group's part of the State.
func (p *Bucket) GroupMetadata(g ident.GroupID, foreign []uint32) ([]byte, error) {
	if !p.raft.Running() {
		return nil, fmt.Errorf("%w: this node has not caught up with the cluster yet", rpc.ErrNoQuorum)
	}

	numbers := make([]uint32, len(foreign))
	for i, no := range foreign {
		numbers[i] = no &^ storepack.Shared
	}

	s, err := consensus.Try(p.raft, func(s *meta.State) (*meta.State, error) { return s.ExtractGroup(g, numbers...) })
	if err != nil {
		return nil, err
	}

	var b bytes.Buffer
	_, err = s.WriteTo(&b)
	return b.Bytes(), err
}

// PutManifest implements replica.Bucket.
func (p *Bucket) PutManifest(ctx context.Context, name string, content []byte) error {
	if _, err := p.refreshIdentity(ctx); err != nil {
		return err
	}
	if err := p.fault(fault.BeforeManifestUpload); err != nil {
		return err
	}
	err := p.remote.PutManifest(ctx, name, content)
	if err == nil {
		err = p.fault(fault.AfterManifestUpload)
	}
	return err
}

// DeleteManifest implements replica.Bucket.
func (p *Bucket) DeleteManifest(ctx context.Context, name string) error {
	if _, err := p.refreshIdentity(ctx); err != nil {
		return err
	}
	return p.remote.DeleteManifest(ctx, name)
}

// Add implements replica.Bucket.
func (p *Bucket) Add(ctx context.Context, g ident.GroupID, o storepack.Object) (uint32, error) {
	id, err := p.identify(ctx)
	if err != nil {
		return 0, err
	}

	req := &peer.ShareRequest{
		Bucket:    id[:],
		Group:     g.UUID[:],
		Id:        o.ID[:],
		Size:      o.Size,
		Catalogue: o.Catalogue,
		Newest:    o.Newest,
	}

	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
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
		err = p.fault(fault.ObjectRegistered)
	}
	if err != nil {
		return 0, fmt.Errorf("registering object %s with the cluster: %w", o.ID, err)
	}
	return r.GetNumber() | storepack.Shared, nil
}

// Self implements replica.Bucket.
func (p *Bucket) Self() ident.UUID { return p.raft.DirID() }

// Rank implements replica.Bucket. Each group orders its replicas differently, by a hash.
func (p *Bucket) Rank(g ident.GroupID) int {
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

// AllowsReferences implements replica.Bucket.
func (p *Bucket) AllowsReferences() bool {
	return consensus.View(p.raft, (*meta.State).Level) >= meta.LevelReferences
}

// Advice returns the remedy for an error that keeps a node from using the bucket.
func Advice(err error) string {
	const meanwhile = "; the node retries automatically, and the data waits on the nodes"
	switch {
	case bucket.IsClockSkew(err):
		return "set the clock of the node, or that of the S3 server (chrony, systemd-timesyncd)" + meanwhile
	case errors.Is(err, ErrOtherBucket), errors.Is(err, bucket.ErrNoBucket):
		return shell.Step("correct s3.url, or restore the bucket; only if it is lost permanently, create an empty one, stop all nodes, and run on one of them",
			"weir provider recover --force --accept-loss --config FILE")
	case errors.Is(err, errUnknownGroups):
		return shell.Step("stop all nodes, and run on one of them", "weir provider recover --force --config FILE")
	case errors.Is(err, errNoIdentity), errors.Is(err, keys.ErrKey):
		return "give all nodes the same s3 and encryption settings, and restart them one after the other"
	case errors.Is(err, bucket.ErrRefused):
		return shell.Step("give the node keys that may read, write, list and delete in the bucket, and restart it; to test them, run", "weir doctor --config FILE")
	}

	return "check the S3 server and the network" + meanwhile
}

// checkObject verifies that id is the identity of this node's bucket, and that the bucket has the
// object in its full size. p may be nil.
func (p *Bucket) checkObject(ctx context.Context, id ident.UUID, o meta.Object) error {
	if p == nil {
		return fmt.Errorf("%w: no bucket is configured here; all nodes need the same", rpc.ErrBadRequest)
	}

	own, err := p.identify(ctx)
	if err != nil {
		return err
	}
	if own != id {
		return fmt.Errorf("%w: bucket %s, here %s is configured; all nodes need the same", rpc.ErrForeign, id, own)
	}

	size, err := p.remote.Stat(ctx, o.ID)
	if errors.Is(err, bucket.ErrNotFound) {
		return fmt.Errorf("%w: object %s is not in the bucket", rpc.ErrMissing, o.ID)
	}
	if err == nil && size != int64(o.Size) {
		return fmt.Errorf("%w: object %s has %d bytes in the bucket, want %d", rpc.ErrMissing, o.ID, size, o.Size)
	}
	return err
}
