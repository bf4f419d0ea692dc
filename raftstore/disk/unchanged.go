package disk

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// A point that does not change the volume is recorded only in memory, so an idle volume causes no
// writes. After a restart, the sidecar names an earlier point with the same content, which may have
// been deleted.

// SuccessorFunc returns a later point at which the volume v has the given size and state hash, if
// the point p with the given number is no longer stored. Otherwise, or if there is none, it returns
// p.
type SuccessorFunc func(p ident.Point, number uint64, v ident.VolumeID, size int64, state leaf.State) (ident.Point, uint64, error)

// skipTo moves a clean disk to a point for which no block must be written. It returns false if the
// sidecar needs any other update.
func (d *Disk) skipTo(to Content) bool {
	from := d.side.From
	seen, _ := d.side.seen()
	if from.Point.IsZero() || from.Size != to.Size() || from.State != to.State() || len(d.side.Blocks) > 0 || d.side.Disk != d.spec.ID ||
		seen != d.watch.seen || d.watch.touched() || d.followCtx.Err() != nil {
		return false
	}
	d.side.From = markOf(to)
	d.clean()
	return true
}

// loadSidecar is like records.load, but replaces the deleted point of a clean disk with its
// successor.
func (d *Disk) loadSidecar() (*sidecar, error) {
	side, err := d.records.load()
	if side == nil || side.Phase != phaseClean || side.Disk != d.spec.ID || side.Group != d.spec.Group || d.opt.Successor == nil {
		return side, err
	}

	from := &side.From
	stored := from.Point
	from.Point, from.Number, err = d.opt.Successor(from.Point, from.Number, side.Volume, from.Size, from.State)

	// An equal state hash does not prove equal content, so the disk is compared with the successor.
	d.needsFullCheck = d.needsFullCheck || from.Point != stored
	return side, err
}
