package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

var _ packStore = (*packs.Store)(nil)

// workerNice is the niceness of the threads that ingest points. They yield only a little to Raft,
// clones and a gateway's hosts, because on a busy machine everything that waits for a group's work
// lock waits as long as they do.
const workerNice = 3

// lingerDivisor limits the packs that are kept only because their points are not in the bucket's
// manifest yet. They may take Config.LocalMax divided by this number.
const lingerDivisor = 8

// localCopies adapts a replica.Set to Copies. Only the result type of Point differs.
type localCopies struct{ *replica.Set }

var _ Copies = localCopies{}

// RebuildHooks report on the rebuild of a damaged index. Both may be nil.
type RebuildHooks struct {
	Progress func(done, of int64) // bytes of packs
	Done     func(text string)    // a message for the operator
}

// OpenCopies opens the copies that package replica keeps in the data directory. It rebuilds a
// damaged index.
func (s *Store) OpenCopies(ctx context.Context, hooks RebuildHooks) (Copies, error) {
	opt := replica.Options{
		Dir:          s.folder.Path("replica"),
		Packs:        s.Packs,
		Keys:         s.Keys,
		ReserveBytes: s.opt.ReserveBytes,
		Fetch:        s.remote.FetchPack,
		Peer:         s.remote,
		Node:         s.raft.Name(),
		Logger:       s.opt.Logger,
		MemoryBytes:  s.opt.MemoryBytes / 3 * 2,
		Nice:         workerNice,
		OpenBacking:  s.openDisk,
		HasQuota:     s.hasQuota,
		Locked:       s.mayBeLocked,
		HasLock:      s.hasLock,
		Journal:      s.journalPolicy,
		FS:           s.opt.Writeback.FS(),
		Domain:       s.opt.Domain,
		ColdAfter:    s.opt.ColdAfter,
	}

	if s.bucket != nil {
		opt.Bucket, opt.LiftAfter, opt.LingerBytes = s.bucket, s.bucket.Config().LiftAfter, s.bucket.Config().LocalMax/lingerDivisor
	}

	set, err := replica.Open(opt)
	if errors.Is(err, index.ErrDamaged) || err == nil && set.IndexErr() != nil {
		set, err = s.rebuildIndex(ctx, opt, hooks, set, err)
	}
	if err != nil {
		return nil, err
	}
	if err := s.checkStorePackKeys(set); err != nil {
		return nil, errors.Join(err, set.Close())
	}
	return localCopies{set}, nil
}

// rebuildIndex takes the result of replica.Open with a damaged index, and opens the copies with a
// rebuilt one. It returns the original result if the rebuild fails.
func (s *Store) rebuildIndex(ctx context.Context, opt replica.Options, hooks RebuildHooks, set *replica.Set, damage error) (*replica.Set, error) {
	if set != nil {
		if damage = set.IndexErr(); set.Close() != nil {
			return nil, damage
		}
	}

	s.opt.Logger.Error("rebuilding the snapshot index", "err", damage)
	out, err := s.opt.RebuildIndex(ctx, opt, func(done, of int64) {
		if hooks.Progress != nil {
			hooks.Progress(done, of)
		}
	})
	if err != nil {
		s.opt.Logger.Error("the snapshot index could not be rebuilt", "err", err)
		if set, openErr := replica.Open(opt); openErr == nil {
			return set, nil
		}
		return nil, errors.Join(damage, err)
	}

	text := fmt.Sprintf("The snapshot index was damaged, and was rebuilt with %d recovery points from %d store packs.", out.Points, out.Packs)
	if len(out.Damaged) > 0 {
		text += " Stored data is damaged too; weir scrub lists the ranges that cannot be repaired."
	}

	if out.Kept {
		text += fmt.Sprintf(" %d deleted or incomplete points were left out, so the packs are also kept in %s. Remove that directory if no point is missing.",
			len(out.Left), filepath.Join(opt.Dir, replica.OldStoreDir))
	}

	if hooks.Done != nil {
		hooks.Done(text)
	}
	return replica.Open(opt)
}

// openDisk opens a standby disk, unless this machine uses its path for something else or does not
// allow it. Gateways choose the path, and know nothing about this machine.
func (s *Store) openDisk(ctx context.Context, st disk.Spec, isNew bool) (b disk.Backing, created bool, err error) {
	if err := s.allowPlace(st, isNew); err != nil {
		return nil, false, err
	}
	if s.opt.Unlisted != nil {
		gateway, _ := s.OwnerOf(st.Group)
		if err := s.CheckUnlisted(st, gateway); err != nil {
			return nil, false, err
		}
	}

	if b, created, err = disk.OpenBacking(ctx, st, isNew); err != nil {
		return nil, false, err
	}
	if err := s.Claims.Record(st); err != nil {
		return nil, false, errors.Join(err, b.Close())
	}
	disk.Pace(b, s.opt.Writeback)
	return b, created, nil
}

func (s *Store) allowPlace(st disk.Spec, isNew bool) error {
	if s.opt.DiskPlace != nil && st.Kind != disk.NBD {
		if err := s.opt.DiskPlace(st.Place, isNew); err != nil {
			return fmt.Errorf("%w: %w", disk.ErrSpec, err)
		}
	}
	if err := s.opt.DiskPlaces.Allow(st); err != nil {
		return err
	}
	return s.Claims.Check(st, isNew)
}

// InspectPlace describes the place of a disk that has not been added. It reveals nothing about a
// place that openDisk would refuse.
func (s *Store) InspectPlace(st disk.Spec) *rpc.Place {
	if s.allowPlace(st, false) != nil {
		return nil
	}

	// Only a node can ask without a group, as it does to try a new standby directory.
	if gateway, known := s.OwnerOf(st.Group); known && s.CheckUnlisted(st, gateway) != nil {
		return nil
	}

	left, _ := replica.LeftDisk(s.folder.Path("replica"), st.Volume) // without the record, the sidecar decides
	use, allocated := disk.Inspect(st, left)
	place := &rpc.Place{Use: uint32(use), Allocated: allocated}
	if st.Kind == disk.Raw {
		space := reserve.Measure(st.Place)
		place.Size, place.Free = space.Size, space.Free
	}
	return place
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
	CheckSpace(group ident.GroupID, bytes int64) error
	Get(id pack.ID) ([]byte, error)
	Has(id pack.ID) bool
	Delete(id pack.ID) error
	Usage() (count int, bytes int64)
}

// updateReceiver is the part of Copies that the ApplyNotifier drives, in log order. None of its
// methods blocks.
type updateReceiver interface {
	Advance(e replica.Entry)
	Reconcile(group ident.GroupID, kept []replica.Entry)
	Forget(group ident.GroupID, numbers ...uint64)
	Delete(group ident.GroupID, numbers ...uint64)
	SetDisks(disks []replica.DiskSpec)
	SetObjects(all []replica.BucketObject)
	ChangeObjects(changed []replica.BucketObject, gone []uint32)
	Groups() []ident.GroupID
	Verified(group ident.GroupID) ident.Point
}

// Copies is the node's local copy of its groups. replica.Set documents the methods. It is an
// interface so that tests can run a cluster without decoding packs. Other packages declare the few
// methods that they need.
type Copies interface {
	updateReceiver
	Journals
	Point(p ident.Point) (PointReader, error)
	LocalReader(p ident.Point, v ident.VolumeID) *replica.LocalReader
	WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error
	Err(group ident.GroupID) error
	Disks() []replica.DiskStatus
	DisksExcept(skip map[ident.UUID]bool) []replica.DiskStatus
	Usage() replica.Usage
	VerifyDisk(ctx context.Context, id ident.UUID) (replica.VerifyReport, error)
	VerifyUnlessKnown(ctx context.Context, id ident.UUID) (r replica.VerifyReport, known bool, err error)
	RepairDisk(ctx context.Context, id ident.UUID) (disk.Repair, error)
	Scrub(ctx context.Context, bytesPerSecond int64) (replica.ScrubReport, error)
	ScrubLocal(ctx context.Context, q replica.ScheduledScrub) (replica.ScrubReport, error)
	Repair(ctx context.Context, g ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []replica.Damage, error)
	TakeDamage() bool
	IndexErr() error
	Empty() bool
	MissingPoints(group ident.GroupID) replica.MissingPoints
	StoredBytes(group ident.GroupID) (bytes int64, ok bool)
	NewBlockFinder() *replica.BlockFinder // nil: these copies offer no content for deduplication
	ObjectUse(follows func(ident.GroupID) bool, limit int) (replica.UnusedObjects, error)
	BucketErr() error
	LocalBytes() int64
	BacklogBytes() int64
	PendingManifests() (groups int)
	PrepareClose()
	Close() error
}

// Journals is the part of Copies that reads and trims the journals of the groups.
type Journals interface {
	FindInJournal(group ident.GroupID, q replica.JournalQuery) (p replica.JournalPoint, deleted []uint64, err error)
	Assemble(ctx context.Context, group ident.GroupID, number uint64) (*replica.Assembled, replica.AssemblyProgress, error)
	JournalActivity(group ident.GroupID, from int64, step time.Duration, count int) ([]replica.JournalStep, error)
	JournalUsage(group ident.GroupID) replica.JournalUsage
	TrimJournal(group ident.GroupID, t replica.JournalTrim) (replica.JournalPart, error)
}

// PointReader reads one point.
type PointReader interface {
	ReadAt(v ident.VolumeID, p []byte, off int64) error
	ReadStored(v ident.VolumeID, p []byte, off int64) error
	Frames(v ident.VolumeID, list ranges.Set, visit func(first, count int, typ uint8, body []byte)) error
	Extents(v ident.VolumeID, off, n int64) ([]target.Extent, error)
	Leaves(ctx context.Context, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int) ([]leaf.Leaf, error)
	ReadableLeaves(
		ctx context.Context, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int,
	) ([]leaf.Leaf, error)
	Explain(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (replica.Explanation, error)
	ExplainSince(ctx context.Context, v ident.VolumeID, since ident.Point, off, n int64, limit int) (replica.Explanation, error)
	Content(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (replica.Explanation, error)
	Volumes() []chain.VolumeState
	Lost(v ident.VolumeID, suspects []target.Range, limit int) ([]target.Range, error)
	Device(v ident.VolumeID) (target.Device, error)
}
