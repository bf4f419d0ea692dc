package disk

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

// An empty raw file is prefilled from the partial points of a first copy, so that little is left to
// write once the copy is complete. Neither the status nor the sidecar ever names a partial point.
// The progress is kept only in memory: whatever interrupts a prefill leaves the file empty and
// without a sidecar, as it was before.

// ArrivingVolume is a Volume that also offers the partial points of its first copy.
type ArrivingVolume interface {
	// Arrived is like Volume.Newest, but also returns a point that has only a part of the volume.
	Arrived(needs ...uint64) (Content, error)
}

// prefillable is a Backing that supports a prefill.
type prefillable interface {
	truncate() error  // to a size of zero
	syncStamp() error // makes the stamp durable, which Sync does not
}

// prefillMargin is the space above the reserve that a prefill leaves free. The node's store may
// share the file system, and the rest of the first copy matters more.
const prefillMargin = 4 << 30

// prefill is the state of a prefill.
type prefill struct {
	active bool // this process has begun a prefill
	failed bool // the disk waits for a complete point
	holds  mark // the partial point that the file holds
}

// isPrefill reports whether s, which may be nil, is the sidecar of a prefill.
func (s *sidecar) isPrefill() bool {
	return s != nil && s.Phase == phaseApplying && s.From == mark{Known: true} && !s.To.Known
}

// followArriving writes the newest partial point to a disk that qualifies for a prefill.
func (d *Disk) followArriving(ctx context.Context, v Volume) error {
	arriving, ok := v.(ArrivingVolume)
	if !ok || !d.prefill.active && !d.mayPrefill() {
		return nil
	}

	to, err := arriving.Arrived(d.needs()...)
	if err != nil || to == nil {
		return err
	}
	if err := d.prefillTo(ctx, v, to, min(to.Size(), prefillMargin)); err != nil {
		return d.giveUpPrefill(err)
	}
	return nil
}

func (d *Disk) mayPrefill() bool {
	if _, ok := d.backing.b.(prefillable); !ok || d.spec.Kind != Raw || d.side != nil || d.prefill.failed {
		return false
	}
	d.watch.fresh()
	size, err := d.backing.Size()
	return err == nil && size == 0
}

// completePrefill brings a prefilled disk to its first point. If that fails, the disk is adopted as
// if there had been no prefill.
func (d *Disk) completePrefill(ctx context.Context, v Volume, to Content) error {
	d.status.set(func(s *Status) { s.State, s.Target = Applying, to.Point() })
	if err := d.prefillTo(ctx, v, to, 0); err != nil {
		if err := d.giveUpPrefill(err); err != nil {
			return err
		}
		return d.adopt(ctx, v, to)
	}

	d.needsFullCheck = false
	if err := d.markClean(markOf(to)); err != nil {
		undoErr := d.giveUpPrefill(err) // the sidecar may already name the point
		return errors.Join(err, undoErr)
	}

	d.prefill = prefill{}
	return nil
}

// prefillTo writes and syncs the blocks in which to differs from the file, if that leaves margin
// bytes above the reserve.
func (d *Disk) prefillTo(ctx context.Context, v Volume, to Content, margin int64) (err error) {
	var from Content
	if d.prefill.active {
		if from, err = v.At(d.prefill.holds.Point); err != nil {
			return err
		}
	} else {
		d.side, d.prefill.active, d.watch.whole = d.newSidecar(phaseApplying, mark{Known: true}, mark{}), true, true
	}

	p, err := d.copier.difference(ctx, v, from, to)
	switch {
	case err != nil:
		return err
	case len(p.foreign) > 0 || d.watch.touched():
		return ErrConflict
	case to.Size() < d.prefill.holds.Size:
		return errors.New("the volume has become smaller")
	}

	if err := reserve.Measure(d.spec.Place).Check("the disk", p.blocks.Len()*leaf.BlockSize+margin); err != nil {
		return err
	}

	d.prefill.holds = markOf(to)
	if err := d.storePrefill(stamp{}); err != nil {
		return err
	}
	if err := d.writePrefill(to, p); err != nil {
		return err
	}
	if err := d.backing.b.(prefillable).syncStamp(); err != nil {
		return err
	}
	return d.storePrefill(d.watch.seen)
}

// storePrefill stores the sidecar of a prefill. Between two writes it has the file's stamp, which
// reveals a foreign write after a crash.
func (d *Disk) storePrefill(seen stamp) error {
	d.side.To = seen.inSidecar(d.spec.Group, false)
	return d.records.store(d.side)
}

func (d *Disk) writePrefill(to Content, p *plan) error {
	d.watch.checkExclusive()
	blocks := p.written()
	d.status.set(func(s *Status) { s.ChangeBytes, s.ChangedBytes = blocks.Len()*leaf.BlockSize, 0 })
	defer d.status.set(func(s *Status) { s.ChangeBytes, s.ChangedBytes = 0, 0 })

	err := d.backing.Grow(to.Size())
	if err == nil {
		err = d.copier.writeAll(to, blocks, p.bridges, priorityOf(uint64(blocks.Len()), 0))
	}
	if err == nil && len(d.copier.lost.blocks) > 0 {
		err = ErrLost
	}

	syncErr := d.backing.Sync() // even after an error, so that no write of our own changes the new stamp
	err = errors.Join(err, syncErr)
	d.watch.checkExclusive()
	d.watch.fresh()
	return err
}

// giveUpPrefill ends a prefill that has failed for the given reason.
func (d *Disk) giveUpPrefill(reason error) error {
	if !errors.Is(reason, context.Canceled) {
		d.opt.Logger.Info("the disk is not written until the first copy is complete", "reason", reason)
	}
	d.prefill.failed = true
	return d.undoPrefill(errors.Is(reason, ErrConflict))
}

// undoPrefill empties the file of a prefill, if there is one, and removes its sidecar. It keeps the
// content if foreign is set or another program may have written it, so that the disk's policy
// decides about it.
func (d *Disk) undoPrefill(foreign bool) error {
	if d.backing == nil || !d.side.isPrefill() {
		return nil
	}

	d.prefill = prefill{failed: d.prefill.failed}
	b, ok := d.backing.b.(prefillable)
	if ok && !foreign && !d.watch.touched() && !d.backing.moved() && d.side.Disk == d.spec.ID {
		truncateErr := b.truncate()
		syncErr := d.backing.Sync()
		err := errors.Join(truncateErr, syncErr)
		if d.watch.fresh(); err != nil {
			return fmt.Errorf("emptying the disk after an incomplete first copy: %w", err)
		}
	}

	if err := d.records.removeSidecar(); err != nil {
		return err
	}

	d.side, d.created, d.left, d.needsFullCheck, d.copier.lost.blocks = nil, false, ident.UUID{}, false, nil
	d.watch.set(d.backing.b, stamp{}, false)
	return nil
}
