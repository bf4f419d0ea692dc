package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// SetDisks sets the standby disks of this node. A new disk starts to follow its group, a disk that
// is no longer listed is detached with its current content, and a disk whose spec has changed is
// detached and started again. An invalid spec is logged and ignored.
//
// No point is forgotten before the first call, because a disk might need it. SetDisks must
// therefore be called even if there are no disks. It never blocks: a background goroutine applies
// the changes in the order of the calls.
func (s *Set) SetDisks(specs []DiskSpec) { s.disks.Set(specs) }

// Disks probes every standby disk and returns their status, sorted by ID. The list includes disks
// that are being detached, and detached disks that were left between two points.
func (s *Set) Disks() []DiskStatus { return s.DisksExcept(nil) }

// DisksExcept is like Disks, but neither probes nor returns the disks whose IDs are in skip.
func (s *Set) DisksExcept(skip map[ident.UUID]bool) []DiskStatus {
	list := s.disks.ListExcept(skip)
	for i := range list {
		d := &list[i]
		var lost ranges.Set
		for _, x := range slices.Concat(d.Lost, s.store.Poisoned.Since(d.Spec.Group, d.Spec.Volume, d.Number, disk.ConflictsMax)) {
			lost.Add(x.Off, x.Len)
		}
		d.Lost = nil
		for _, r := range lost[:min(len(lost), disk.ConflictsMax)] {
			d.Lost = append(d.Lost, target.Extent{Off: r.Off, Len: r.Len})
		}
	}

	return list
}

// LeftDisk returns the disk of a volume that the Set in dir has most recently detached at a point,
// or the zero value.
func LeftDisk(dir string, v ident.VolumeID) (disk.Left, error) {
	return disk.ReadLeft(vfs.Default, filepath.Join(dir, "disks"), v)
}

// StoreLeftDisk durably replaces the record that LeftDisk returns.
func StoreLeftDisk(dir string, v ident.VolumeID, l disk.Left) error {
	return disk.WriteLeft(vfs.Default, filepath.Join(dir, "disks"), v, l)
}

// VerifyDisk compares every block of a disk with the point that the disk is at, and its state hash
// with that of the commit.
func (s *Set) VerifyDisk(ctx context.Context, id ident.UUID) (r VerifyReport, err error) {
	err = s.disks.With(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, err = d.Verify(ctx, v)
		return err
	})
	return r, err
}

// VerifyUnlessKnown is like VerifyDisk, but skips the check and sets known if nobody else can have
// written to the disk since the last verification.
func (s *Set) VerifyUnlessKnown(ctx context.Context, id ident.UUID) (r VerifyReport, known bool, err error) {
	err = s.disks.With(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, known, err = d.VerifyUnlessKnown(ctx, v)
		return err
	})
	return r, known, err
}

// RepairDisk rewrites the blocks of a disk that differ from the point that the disk is at, and lets
// the disk resume following. It ends early if the disk is detached.
func (s *Set) RepairDisk(ctx context.Context, id ident.UUID) (r disk.Repair, err error) {
	err = s.disks.With(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, err = d.Repair(ctx, v)
		return err
	})
	return r, err
}

// WaitApplied waits until this node has ingested p or a later point of its timeline, and each of
// the given disks has reached such a point. The disks must belong to the group. A disk that
// SetDisks has not listed yet is waited for too. The wait fails when ctx ends, or when a disk is in
// conflict, because waiting does not resolve a conflict.
func (s *Set) WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error {
	g, err := s.groups.Get(p.Group)
	if err != nil {
		return err
	}

	for {
		changed, latched := g.Watch()
		done, err := s.applied(g, p, disks)
		if done || err != nil {
			return err
		}
		if err := s.disks.Prioritize(ctx, disks, changed); err != nil {
			return errors.Join(fmt.Errorf("wait for point %v: %w", p, err), latched)
		}
	}
}

func (s *Set) applied(g *group.Group, p ident.Point, disks []ident.UUID) (bool, error) {
	newest := g.Newest()
	number, err := s.store.Reached(newest, p)
	if err != nil || number == 0 {
		return false, err
	}
	return s.disks.Reached(g, disks, number)
}
