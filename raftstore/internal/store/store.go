package store

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/internal/cloud"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/raftstore/writeback"
)

// Options configure a Store. The fields are those of raftstore.Options with the same names.
type Options struct {
	// RebuildIndex rebuilds a damaged index from the store packs and the bucket. It reports the
	// bytes of packs that it has read.
	RebuildIndex func(ctx context.Context, opt replica.Options, report func(done, of int64)) (index.Rebuilt, error)

	// Domain and ColdAfter are those of replica.Options.
	Domain    func(ident.GroupID) string
	ColdAfter time.Duration

	PackBytesMax int64
	ReserveBytes int64
	MemoryBytes  int64
	Writeback    *writeback.Pacer
	Encryption   Encryption
	DiskPlace    func(path string, isNew bool) error
	DiskPlaces   disk.Allowlist
	Unlisted     *UnlistedPlaces // nil: only DiskPlaces applies
	Logger       *slog.Logger
}

// Store owns the content in a node's data directory, and decides whether there is space for more.
// It reads the State and never proposes a change. The exported fields are set by Open and do not
// change afterwards.
type Store struct {
	raft   *consensus.Server
	remote *RemoteReplicas
	bucket *cloud.Bucket // nil: no bucket is configured
	opt    Options
	folder *consensus.DataDir
	named  sync.Map // the keys are of type namedPlace

	Keys    *keys.Ring // nil: this node has never encrypted anything
	Packs   *packs.Store
	Deleter *PackDeleter
	Copies  Copies
	Claims  *Claims
}

// New returns a Store that is not open yet.
func New(raft *consensus.Server, dir *consensus.DataDir, remote *RemoteReplicas, opt Options) *Store {
	return &Store{
		raft:   raft,
		folder: dir,
		remote: remote,
		opt:    opt,
		Claims: &Claims{dir: dir.Path("claims"), read: raft.Read},
	}
}

// Usage describes the packs in a node's data directory.
type Usage struct {
	WirePacks     int   // packs as gateways sent them, kept until every replica has ingested them
	WirePackBytes int64 // their size
	LandingBytes  int64 // size of the log files that hold the small wire packs

	replica.Usage // store packs
}

// Usage returns the current Usage. It does not read the disk.
func (s *Store) Usage() Usage {
	u := Usage{Usage: s.Copies.Usage()}
	u.WirePacks, u.WirePackBytes = s.Packs.Usage()
	u.LandingBytes = s.Packs.LandingBytes()
	return u
}

// Verified returns the number of the newest point of a group that this node has ingested and
// verified.
func (s *Store) Verified(group ident.GroupID) uint64 {
	p := s.Copies.Verified(group)
	if p.IsZero() {
		return 0
	}
	return consensus.View(s.raft, func(st *meta.State) uint64 { return st.Number(p) })
}

// LocalGroups lists the groups of which this node keeps a copy.
func (s *Store) LocalGroups() []ident.GroupID {
	return consensus.View(s.raft, func(st *meta.State) []ident.GroupID { return st.FollowedBy(s.raft.Name()) })
}

// Open opens the key ring and the wire packs, and then calls openCopies, which is OpenCopies except
// in tests. b is nil if no bucket is configured. Close must be called even if Open fails.
func (s *Store) Open(ctx context.Context, b *cloud.Bucket, openCopies func() (Copies, error), log *slog.Logger) (err error) {
	s.bucket = b
	if s.Keys, err = OpenKeys(ctx, s.folder.Path("keys"), s.opt.Encryption, log); err != nil {
		return err
	}

	s.Packs, err = packs.Open(s.folder.Path("packs"), packs.Options{
		BytesMax:     s.opt.PackBytesMax,
		ReserveBytes: s.opt.ReserveBytes,
		Keys:         s.Keys,
		FS:           s.opt.Writeback.FS(),
		Logger:       log,
		LeafKey:      func() leaf.Key { return consensus.View(s.raft, (*meta.State).LeafKey) },
	})
	if err != nil {
		return err
	}
	if err := s.checkWirePackKeys(); err != nil {
		return err
	}
	guarded := quotaPacks{backlogPacks{keyedPacks{s.Packs, s.raft}, s}, s}
	if s.Deleter, err = openPackDeleter(s.folder.Path("freed"), guarded, log); err != nil {
		return err
	}

	s.Copies, err = openCopies()
	return err
}

// StopWaitingForSpace fails the operations that are waiting for free space for the snapshot index.
// Otherwise they would block running calls, and with them the node's shutdown. It has no effect
// while the disk has space.
func (s *Store) StopWaitingForSpace() {
	if s.Copies != nil {
		s.Copies.PrepareClose()
	}
}

// Close closes whatever Open has opened.
func (s *Store) Close() (err error) {
	if s.Copies != nil {
		err = s.Copies.Close()
	}
	if s.Deleter != nil {
		s.Deleter.close()
	}
	if s.Packs != nil {
		err = errors.Join(err, s.Packs.Close())
	}
	return err
}
