package disk

import (
	"context"
	"errors"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/errkind"
)

// Open locks the disk for this process and reads its sidecar. Follow opens the disk if necessary.
func (d *Disk) Open(ctx context.Context) error {
	ctx, end := d.begin(ctx)
	defer end()
	return d.failed(d.open(ctx))
}

func (d *Disk) open(ctx context.Context) error {
	if d.closed {
		return errkind.Unavailable.Errorf("the disk was detached")
	}
	defer func() {
		if d.needsFullCheck && (d.side == nil || d.side.Phase != phaseApplying) { // after a failed change, the write was our own
			d.status.markSuspect()
		}
	}()

	replaced := d.backing != nil && d.backing.moved()
	if replaced || d.watch.touched() {
		if err := d.undoPrefill(true); err != nil {
			return err
		}
	}

	if replaced {
		d.opt.Logger.Warn("the disk was removed or replaced while it was a standby disk; the file now at its path is used instead")
		if err := d.disconnect(); err != nil {
			return err
		}
		d.side = nil
	}

	if d.backing != nil {
		d.needsFullCheck = d.needsFullCheck || d.watch.touched()
		return nil
	}

	side, err := d.loadSidecar()
	if err != nil {
		return err
	}

	b, created, err := d.openBacking(ctx, side)
	if err != nil {
		return err
	}
	if side != nil {
		side, err = d.matchingSidecar(side, b)
	}
	if err != nil {
		return errors.Join(err, b.Close())
	}

	d.backing, d.created, d.side, d.left = &timedBacking{b, &d.status.pendingSince}, created, side, ident.UUID{}
	if d.spec.Kind == NBD {
		d.remote.Store(d.backing)
	}
	if p, ok := b.(peeker); ok {
		d.local.Store(&p)
	}

	d.status.set(func(s *Status) { s.Opened = true })
	d.needsFullCheck, d.copier.backing = d.needsFullCheck || replaced, d.backing
	d.watch.set(b, stamp{}, false)
	d.copier.lost.blocks = nil

	if side != nil {
		d.loadState()
	}
	return nil
}

// loadState loads the state from the sidecar of a newly opened disk, and decides whether the disk
// needs a full comparison.
func (d *Disk) loadState() {
	if d.side.Disk != d.spec.ID {
		d.left, d.needsFullCheck = d.side.Disk, true
	}

	if d.side.Phase == phaseClean {
		d.copier.lost.blocks = d.side.Blocks
		d.publishLost()
	}

	seen, whole := d.side.seen()
	if d.watch.set(d.backing.b, seen, whole); d.watch.touched() {
		d.opt.Logger.Warn("the disk was modified while it was not being updated, so all of it is compared")
		d.needsFullCheck = true
	}

	d.status.set(func(s *Status) { s.Point, s.Number = d.side.From.Point, d.side.From.Number })
}

// openBacking opens the disk's backing. A missing file is not created if the disk has held a point
// before, because its file system may just not be mounted.
func (d *Disk) openBacking(ctx context.Context, side *sidecar) (Backing, bool, error) {
	if err := d.records.checkNotRefused(); err != nil {
		return nil, false, err
	}

	shown, err := d.records.everHeldPoint()
	if err != nil {
		return nil, false, err
	}

	isNew := !shown && (side == nil || side.Disk != d.spec.ID)
	defer asking(&d.status.pendingSince)()

	b, created, err := d.opt.OpenBacking(ctx, d.spec, isNew)
	if isNew && errors.Is(err, ErrBusy) {
		err = d.records.refuseBusy(err)
	}
	if err != nil {
		return nil, false, err
	}
	if err := d.records.sameDevice(b); err != nil {
		return nil, false, errors.Join(err, b.Close())
	}
	return b, created, nil
}

// matchingSidecar returns side, or nil if the backing is smaller than side records. In that case it
// is a different file with unknown content, most likely a replacement for one that was removed.
func (d *Disk) matchingSidecar(side *sidecar, b Backing) (*sidecar, error) {
	size, err := b.Size()
	if err != nil || size >= side.From.Size {
		return side, err
	}
	d.opt.Logger.Warn("the disk is not the one that its sidecar describes: it was removed, replaced or truncated", "bytes", size, "had", side.From.Size)
	return nil, nil
}
