package raftstore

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

// replicaNice is the niceness of the threads that take points in: the frontends of a gateway in the same process come first.
const replicaNice = 15

// lingerDivisor is the part of Bucket.LocalMax that packs may take which only tell of points that the bucket was not told of yet.
const lingerDivisor = 8

// localCopies are copies kept by package replica.
type localCopies struct{ *replica.Set }

var _ copies = localCopies{}

func (s *store) openCopies() (copies, error) {
	opt := replica.Options{
		Dir: s.folder.Path("replica"), Packs: s.packs, Keys: s.keys, ReserveBytes: s.opt.ReserveBytes, Fetch: s.remote.fetch, Peer: s.remote,
		Node: s.raft.Name(), Logger: s.opt.Logger, MemoryBytes: s.opt.MemoryBytes / 3 * 2, Nice: replicaNice, OpenBacking: s.openDisk,
		HasQuota: s.hasQuota,
	}
	if s.bucket != nil {
		opt.Bucket, opt.LiftAfter, opt.LingerBytes = s.bucket, s.opt.Bucket.LiftAfter, s.opt.Bucket.LocalMax/lingerDivisor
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

// openDisk opens a disk that follows, unless it has a place that this machine has another use for: gateways name places, and
// do not know the machine.
func (s *store) openDisk(ctx context.Context, st disk.Spec, isNew bool) (b disk.Backing, created bool, err error) {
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

func (c localCopies) Point(p ident.Point) (reader, error) {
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

// updateReceiver is the node's copy of groups as the agreed order of events drives it. None of its calls blocks.
type updateReceiver interface {
	Advance(e replica.Entry)
	Reconcile(group ident.GroupID, kept []replica.Entry)
	Forget(group ident.GroupID, numbers ...uint64)
	SetDisks(disks []replica.DiskSpec)
}

// copies is the node's copy of groups as callers see it.
type copies interface {
	updateReceiver
	Point(p ident.Point) (reader, error)
	Verified(group ident.GroupID) ident.Point
	WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error
	Err(group ident.GroupID) error
	Disks() []replica.DiskStatus
	Usage() replica.Usage
	VerifyDisk(ctx context.Context, id ident.UUID) (replica.Report, error)
	VerifyUnlessKnown(ctx context.Context, id ident.UUID) (r replica.Report, known bool, err error)
	RepairDisk(ctx context.Context, id ident.UUID) (disk.Repair, error)
	Scrub(ctx context.Context, bytesPerSecond int64) (replica.ScrubReport, error)
	ScrubLocal(ctx context.Context, bytesPerSecond int64) (replica.ScrubReport, error)
	Mend(ctx context.Context, g ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []replica.Damage, error)
	Close() error
}

// reader reads one point.
type reader interface {
	ReadAt(v ident.VolumeID, p []byte, off int64) error
	Extents(v ident.VolumeID, off, n int64) ([]target.Extent, error)
	Leaves(v ident.VolumeID, first uint64, count int) ([]leaf.Leaf, error)
	Explain(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (replica.Explanation, error)
	ExplainSince(ctx context.Context, v ident.VolumeID, since ident.Point, off, n int64, limit int) (replica.Explanation, error)
	Content(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (replica.Explanation, error)
	Device(v ident.VolumeID) (target.Device, error)
}
