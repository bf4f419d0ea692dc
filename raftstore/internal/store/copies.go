package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target"
)

var _ packStore = (*packs.Store)(nil)

// The niceness of the threads that ingest points. Next to a gateway, they leave the processors to the hosts' requests. On a
// busy machine that gives them about 3 % of a normal thread's time, and everything that waits for a group's work lock waits
// as long as they do. A dedicated node exists to ingest points, so it yields only a little, to Raft and to clones.
const (
	niceWithGateway = 15
	niceDedicated   = 3
)

// lingerDivisor limits the packs that are kept only because their points are not in the bucket's manifest yet. They may take
// Config.LocalMax divided by this number.
const lingerDivisor = 8

// localCopies adapts a replica.Set to Copies. Only the result type of Point differs.
type localCopies struct{ *replica.Set }

var _ Copies = localCopies{}

// OpenCopies opens the copies that package replica keeps in the data directory.
func (s *Store) OpenCopies() (Copies, error) {
	opt := replica.Options{
		Dir: s.folder.Path("replica"), Packs: s.Packs, Keys: s.Keys, ReserveBytes: s.opt.ReserveBytes, Fetch: s.remote.FetchPack, Peer: s.remote,
		Node: s.raft.Name(), Logger: s.opt.Logger, MemoryBytes: s.opt.MemoryBytes / 3 * 2, Nice: niceDedicated, OpenBacking: s.openDisk,
		HasQuota: s.hasQuota,
	}
	if s.opt.WithGateway {
		opt.Nice = niceWithGateway
	}
	if s.bucket != nil {
		opt.Bucket, opt.LiftAfter, opt.LingerBytes = s.bucket, s.bucket.Config().LiftAfter, s.bucket.Config().LocalMax/lingerDivisor
	}
	set, err := replica.Open(opt)
	if err != nil {
		return nil, err
	}
	if err := s.checkStorePackKeys(set); err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return localCopies{set}, nil
}

// openDisk opens a standby disk, unless this machine uses its path for something else or does not allow it. Gateways choose
// the path, and know nothing about this machine.
func (s *Store) openDisk(ctx context.Context, st disk.Spec, isNew bool) (b disk.Backing, created bool, err error) {
	if s.opt.DiskPlace != nil && st.Kind != disk.NBD {
		if err := s.opt.DiskPlace(st.Place); err != nil {
			return nil, false, fmt.Errorf("%w: %w", disk.ErrSpec, err)
		}
	}
	if err := s.opt.DiskPlaces.Allow(st); err != nil {
		return nil, false, err
	}
	return disk.OpenBacking(ctx, st, isNew)
}

func (c localCopies) Point(p ident.Point) (PointReader, error) {
	r, err := c.Set.Point(p)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// packStore keeps wire packs.
type packStore interface {
	Put(group ident.GroupID, id pack.ID, b []byte) error
	Get(id pack.ID) ([]byte, error)
	Has(id pack.ID) bool
	Delete(id pack.ID) error
	Usage() (count int, bytes int64)
}

// updateReceiver is the part of Copies that the ApplyNotifier drives, in log order. None of its methods blocks.
type updateReceiver interface {
	Advance(e replica.Entry)
	Reconcile(group ident.GroupID, kept []replica.Entry)
	Forget(group ident.GroupID, numbers ...uint64)
	SetDisks(disks []replica.DiskSpec)
	SetObjects(all []replica.BucketObject)
	ChangeObjects(changed []replica.BucketObject, gone []uint32)
	Groups() []ident.GroupID
	Verified(group ident.GroupID) ident.Point
}

// Copies is the node's local copy of its groups. replica.Set documents the methods. It is an interface so that tests can run
// a cluster without decoding packs. Other packages declare the few methods that they need.
type Copies interface {
	updateReceiver
	Point(p ident.Point) (PointReader, error)
	WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error
	Err(group ident.GroupID) error
	Disks() []replica.DiskStatus
	Usage() replica.Usage
	VerifyDisk(ctx context.Context, id ident.UUID) (replica.VerifyReport, error)
	VerifyUnlessKnown(ctx context.Context, id ident.UUID) (r replica.VerifyReport, known bool, err error)
	RepairDisk(ctx context.Context, id ident.UUID) (disk.Repair, error)
	Scrub(ctx context.Context, bytesPerSecond int64) (replica.ScrubReport, error)
	ScrubLocal(ctx context.Context, bytesPerSecond int64) (replica.ScrubReport, error)
	Repair(ctx context.Context, g ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []replica.Damage, error)
	Empty() bool
	MissingPoints(group ident.GroupID) replica.MissingPoints
	StoredBytes(group ident.GroupID) (bytes int64, ok bool)
	NewBlockFinder() *replica.BlockFinder // nil: these copies offer no content for deduplication
	ObjectUse(follows func(ident.GroupID) bool, limit int) (replica.UnusedObjects, error)
	BucketErr() error
	LocalBytes() int64
	PendingManifests() (groups int)
	PrepareClose()
	Close() error
}

// PointReader reads one point.
type PointReader interface {
	ReadAt(v ident.VolumeID, p []byte, off int64) error
	Extents(v ident.VolumeID, off, n int64) ([]target.Extent, error)
	Leaves(v ident.VolumeID, first uint64, count int) ([]leaf.Leaf, error)
	Explain(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (replica.Explanation, error)
	ExplainSince(ctx context.Context, v ident.VolumeID, since ident.Point, off, n int64, limit int) (replica.Explanation, error)
	Content(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (replica.Explanation, error)
	Device(v ident.VolumeID) (target.Device, error)
}
