package replica

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
)

// SetDisks tells which disks this node keeps. New ones begin to follow, those that are not listed any more are let go
// with what they show, and one whose description has changed is let go and begun again. It must be called once, even
// without disks, before anything is forgotten, since a disk may need it. It never blocks: the change is made by a
// goroutine of the set, in the order of the calls; a description that is not valid is logged and left out.
func (s *Set) SetDisks(specs []DiskSpec) { s.disks.Set(specs) }

// Disks returns the condition of every disk of this node, by ID, after a look at each. Those that are being let go are among them, and
// those that were left between two points.
func (s *Set) Disks() []DiskStatus { return s.disks.List() }

// VerifyDisk compares every block of a disk with the point that it shows, and its state hash with the commit's.
func (s *Set) VerifyDisk(ctx context.Context, id ident.UUID) (r Report, err error) {
	err = s.disks.With(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, err = d.Verify(ctx, v)
		return err
	})
	return r, err
}

// VerifyUnlessKnown is VerifyDisk, unless nobody else can have written to the disk since that was last done; known says so.
func (s *Set) VerifyUnlessKnown(ctx context.Context, id ident.UUID) (r Report, known bool, err error) {
	err = s.disks.With(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, known, err = d.VerifyUnlessKnown(ctx, v)
		return err
	})
	return r, known, err
}

// RepairDisk writes the blocks of a disk that differ from the point that it shows, and has it follow on. It ends early when
// the disk is let go.
func (s *Set) RepairDisk(ctx context.Context, id ident.UUID) (r disk.Repair, err error) {
	err = s.disks.With(ctx, id, func(ctx context.Context, d *disk.Disk, v disk.Volume) error {
		r, err = d.Repair(ctx, v)
		return err
	})
	return r, err
}
