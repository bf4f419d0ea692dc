package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// follow is the state machine of a disk. The state is the phase in the sidecar:
//
//	none      adopt: all zero → clean; otherwise a difference
//	none, during the first copy: prefill an empty file → applying, and clean once the copy is complete
//	clean     recheck if in doubt; apply: the blocks to be changed are as expected → applying; otherwise a difference
//	applying  finish, or redo after a crash: the listed blocks are written and synced → clean
//	conflict  remains until the policy is changed or Repair is called
//	any, if the volume has moved to another group: regroup → applying, or a difference
//
// A difference leads to conflict under policy Refuse. Under the other policies it leads through
// resync to applying.
func (d *Disk) follow(ctx context.Context, v Volume) error {
	if !d.prefill.active {
		if err := d.undoPrefill(false); err != nil { // a crash may have left one
			return err
		}
	}

	newest, err := v.Newest(d.needs()...)
	if err != nil {
		return err
	}

	if newest == nil {
		if d.needsFullCheck && d.side != nil && d.side.Phase == phaseClean && !d.side.From.Point.IsZero() && !d.regrouped() {
			_, err = d.recheck(ctx, v)
			return err
		}
		return d.followArriving(ctx, v)
	}

	if d.prefill.active {
		return d.completePrefill(ctx, v, newest)
	}
	if d.side == nil {
		return d.adopt(ctx, v, newest)
	}
	if d.regrouped() {
		return d.regroup(ctx, v, newest)
	}

	switch d.side.Phase {
	case phaseApplying:
		if err := d.redo(ctx, v, newest); err != nil {
			return err
		}
	case phaseConflict:
		if d.policy() == Refuse {
			return d.conflict(d.side.From, d.side.Blocks, "found earlier")
		}
		return d.resync(ctx, v, newest)
	}

	if d.needsFullCheck {
		if differs, err := d.recheck(ctx, v); err != nil {
			return err
		} else if differs {
			return d.resync(ctx, v, newest)
		}
	}

	if d.side.From.Point == newest.Point() {
		d.clean()
		return nil
	}

	return d.apply(ctx, v, newest)
}

// policy returns the policy that applies to an open disk at present. It is never Erase.
func (d *Disk) policy() Policy {
	switch {
	case d.spec.Policy != Erase:
		return d.spec.Policy
	case d.records.markerExists:
		return Refuse
	}
	return Resync
}

// adopt starts using a disk that has no sidecar. A disk that is all zero is treated as new.
func (d *Disk) adopt(ctx context.Context, v Volume, newest Content) error {
	d.status.set(func(s *Status) { s.State = Checking })
	d.watch.fresh()
	size, err := d.backing.Size()
	if err != nil {
		return err
	}

	if d.spec.Kind == Block && d.policy() == Resync && size >= newest.Size() {
		// A device cannot report holes, but it can be zeroed cheaply, and this policy discards its
		// content anyway. After a crash the disk is adopted again.
		data, err := pointBlocks(ctx, v, newest)
		if err != nil {
			return err
		}
		if d.copier.blankAround(ctx, data, newest.Size()) {
			if err := d.backing.Sync(); err != nil { // must precede the sidecar that lists the remaining blocks
				return err
			}
			return d.resyncWithin(ctx, newest, data)
		}
	}

	var blocks ranges.Set
	if !d.created {
		if blocks, err = d.copier.content(ctx, size, d.policy() == Refuse); err != nil {
			return err
		}
	}

	switch {
	case len(blocks) == 0:
		d.needsFullCheck, d.watch.whole = false, true
		d.side = d.newSidecar(phaseClean, mark{Known: true, Size: size}, mark{})
		return d.apply(ctx, v, newest)
	case d.policy() == Refuse:
		return d.conflict(mark{}, blocks, "not empty")
	}

	return d.resync(ctx, v, newest)
}

// apply brings a clean disk to a point.
func (d *Disk) apply(ctx context.Context, v Volume, to Content) error {
	from, err := d.currentContent(v)
	if errors.Is(err, ErrPointDeleted) {
		if d.policy() == Refuse {
			return fmt.Errorf("%w: its point %v is no longer stored, so its content cannot be checked; "+
				"the policy resync or overwrite brings it up to date", ErrConflict, d.side.From.Point)
		}
		return d.resync(ctx, v, to)
	}

	if err != nil {
		return err
	}

	d.status.set(func(s *Status) { s.State, s.Target = Checking, to.Point() })
	p, err := d.copier.difference(ctx, v, from, to)
	if err != nil {
		return err
	}

	if len(p.foreign) > 0 {
		if d.policy() == Refuse {
			return d.conflict(d.side.From, p.foreign, "checked before an apply")
		}
		return d.resync(ctx, v, to)
	}

	if len(p.collided) > 0 {
		d.opt.Logger.Warn("the standby disk has wrong blocks that their unkeyed hashes did not reveal; they are being rewritten",
			"blocks", p.collided.Len(), "first_offset", p.collided[0].Off*leaf.BlockSize)
	}

	if len(p.blocks) == 0 && d.skipTo(to) {
		return nil
	}
	return d.change(ctx, d.side.From, to, p)
}

// currentContent returns the content of the point that the disk holds, or nil if the disk is all
// zeroes.
func (d *Disk) currentContent(v Volume) (Content, error) {
	if d.side.From.Point.IsZero() {
		return nil, nil
	}
	return v.At(d.side.From.Point)
}

// change executes a plan: it durably records the block list, writes the blocks, and durably records
// the new point.
func (d *Disk) change(ctx context.Context, from mark, to Content, p *plan) error {
	if err := d.rescue(ctx, from, p.blocks); err != nil {
		return err
	}
	if d.watch.touched() {
		return d.written()
	}

	d.watch.checkExclusive()
	d.status.set(func(s *Status) { s.State, s.Target = Applying, to.Point() })
	if err := cmp.Or(ctx.Err(), d.followCtx.Err()); err != nil { // last chance to stop: a started change is finished, so that a detached disk holds a point
		return err
	}

	side := d.newSidecar(phaseApplying, from, markOf(to))
	if !from.Known || from.Size != to.Size() { // the poison may be gone, or may no longer fill its block
		p.blocks = ranges.Union(p.blocks, d.copier.lost.blocks)
	}

	side.Blocks = ranges.Union(p.written(), d.copier.lost.blocks) // so that redo finds the lost blocks again
	if err := d.records.store(side); err != nil {
		return err
	}

	d.side = side
	return d.finish(to, p)
}

// finish writes the blocks of a plan, and marks the disk clean. The sidecar must be in
// phaseApplying, and must list those blocks.
func (d *Disk) finish(to Content, p *plan) error {
	if err := d.grow(to.Size()); err != nil {
		return err
	}

	blocks, lost := p.written(), &d.copier.lost
	d.status.set(func(s *Status) {
		s.ChangeBytes, s.ChangedBytes = blocks.Len()*leaf.BlockSize, 0
	})

	lost.blocks = lost.blocks.Without(blocks)
	if err := d.copier.writeAll(to, blocks, p.bridges, priorityOf(uint64(blocks.Len()), p.important+uint64(p.bridges.Len()))); err != nil {
		return err
	}

	state, err := lost.stateOf(to)
	if err != nil {
		return err
	}
	if err := d.backing.Sync(); err != nil {
		return err
	}

	d.watch.checkExclusive()
	d.watch.fresh()
	holds := d.side.To
	holds.State = state
	holds.Scheme = schemeIDOf(to.Scheme())
	return d.markClean(holds)
}

// markClean records that the disk, which is synced and has a fresh stamp, holds a point.
func (d *Disk) markClean(holds mark) error {
	if err := d.records.writeMarker(); err != nil {
		return err
	}

	side := d.newSidecar(phaseClean, holds, mark{})
	if err := d.records.store(side); err != nil {
		return err
	}

	d.side = side
	d.publishLost()
	d.status.set(func(s *Status) { s.ChangeBytes, s.ChangedBytes, s.LastChange = 0, 0, time.Since(d.began) })
	d.clean()
	return nil
}

// grow extends the disk to the size of the volume. The content beyond the old size is unknown, so
// grow zeroes it, except for the blocks that are about to be written: after an interrupted change,
// these may be the last good copies.
func (d *Disk) grow(size int64) error {
	if err := d.backing.Grow(size); err != nil {
		return err
	}
	if old := d.side.From.Size; d.side.From.Known && old < size {
		return d.backing.Data(target.Range{Off: old, Len: size - old}, d.zeroUnlisted)
	}
	return nil
}

// zeroUnlisted zeroes the bytes of r that are not in a block which the sidecar lists.
func (d *Disk) zeroUnlisted(r target.Range) error {
	first := uint64(r.Off / leaf.BlockSize)
	for _, run := range blockRange(first, blockCount(r.End())-first).Without(d.side.Blocks) {
		off := max(r.Off, run.Off*leaf.BlockSize)
		if err := d.backing.Zero(off, min(r.End(), run.End()*leaf.BlockSize)-off); err != nil {
			return err
		}
	}
	return nil
}

// redo completes a change that a crash interrupted, by rewriting the listed blocks whatever they
// contain. If the target point is gone or cannot be read, redo changes to newest instead, and also
// writes the blocks that newest has changed.
func (d *Disk) redo(ctx context.Context, v Volume, newest Content) error {
	d.status.set(func(s *Status) { s.State, s.Target = Applying, d.side.To.Point })
	d.watch.set(d.backing.b, stamp{}, false) // writes by others since the crash cannot be detected

	to, err := v.At(d.side.To.Point)
	if err == nil {
		if err = d.finish(to, &plan{blocks: d.side.Blocks}); !errors.As(err, new(*target.MediumError)) || to.Point() == newest.Point() {
			return err
		}
	} else if !errors.Is(err, ErrPointDeleted) {
		return err
	}

	from, err := d.currentContent(v)
	if errors.Is(err, ErrPointDeleted) || !d.side.From.Known {
		if d.policy() == Refuse {
			return fmt.Errorf("%w: it was left between points %v and %v, which are no longer stored; the policy resync or "+
				"overwrite brings it up to date", ErrConflict, d.side.From.Point, d.side.To.Point)
		}
		return d.resync(ctx, v, newest)
	}

	if err != nil {
		return err
	}

	p := &plan{blocks: d.side.Blocks}
	var further ranges.Set
	err = v.Changed(from, newest, func(first, count uint64) error {
		further.Add(int64(first), int64(count))
		return nil
	})
	if err != nil {
		return err
	}

	p.blocks = ranges.Union(p.blocks, further)
	return d.change(ctx, d.side.From, newest, p)
}

// resync compares the whole disk with a point and rewrites the blocks that differ. Under policy
// Overwrite it saves their old content first.
func (d *Disk) resync(ctx context.Context, v Volume, to Content) error {
	d.status.set(func(s *Status) { s.State, s.Target = Checking, to.Point() })
	d.watch.fresh()
	blocks, err := d.copier.occupied(ctx, v, to)
	if err != nil {
		return err
	}
	return d.resyncWithin(ctx, to, blocks)
}

// resyncWithin is like resync for a disk that is known to match the point outside of blocks.
func (d *Disk) resyncWithin(ctx context.Context, to Content, blocks ranges.Set) error {
	p := &plan{}
	err := d.copier.walk(ctx, blocks, to, func(block uint64, want BlockInfo, got leaf.Leaf) {
		if want.Leaf != got {
			p.add(block, want.Class)
		}
	})
	if err != nil {
		return err
	}

	if d.policy() == Overwrite {
		if _, err := d.records.save(ctx, d.backing, p.blocks); err != nil {
			return err
		}
	}

	d.needsFullCheck, d.left, d.watch.whole = false, ident.UUID{}, true
	from := mark{}
	if d.side != nil && d.side.Phase != phaseApplying {
		from.Number, from.Point = d.side.From.Number, d.side.From.Point
	}
	if from.Size, err = d.backing.Size(); err != nil {
		return err
	}
	return d.change(ctx, from, to, p)
}

// recheck compares the whole disk with the point that it should hold, after a possible write by
// another program. It reports whether the disk differs and its policy calls for a resync.
func (d *Disk) recheck(ctx context.Context, v Volume) (differs bool, err error) {
	d.status.markUnverified()
	d.watch.fresh()
	_, _, p, err := d.compareAll(ctx, v)
	if errors.Is(err, ErrPointDeleted) {
		d.needsFullCheck, d.left = false, ident.UUID{}
		return false, nil // apply handles the missing point
	}

	if err != nil {
		return false, err
	}

	switch {
	case len(p.blocks) == 0:
		return false, d.compared()
	case d.policy() == Refuse:
		d.needsFullCheck, d.left = false, ident.UUID{}
		return false, d.conflict(d.side.From, p.blocks, "another program has written to it")
	}

	return true, nil
}

// compared records that the whole disk was found to match its point.
func (d *Disk) compared() error {
	if d.watch.touched() {
		return d.written()
	}

	d.needsFullCheck, d.left, d.watch.whole = false, ident.UUID{}, true
	d.watch.checkExclusive()
	side := d.newSidecar(phaseClean, d.side.From, mark{})
	if err := d.records.store(side); err != nil {
		return err
	}

	d.side = side
	d.status.set(func(s *Status) { s.Compared = time.Now() })
	d.clean()
	return nil
}

// written schedules a full comparison because another program has just written to the disk. It
// returns ErrBusy.
func (d *Disk) written() error {
	if d.needsFullCheck = !d.side.From.Point.IsZero(); !d.needsFullCheck {
		d.side = nil // the disk has not held a point yet, so it is adopted again
	}
	d.status.set(func(s *Status) { s.Doubted = s.Doubted || d.needsFullCheck })
	return fmt.Errorf("%w: it was written to while it was being compared", ErrBusy)
}

// clean reports the disk as holding the point in its sidecar, unless CheckFile has detected a
// change in the meantime.
func (d *Disk) clean() {
	d.watch.inspect(func(changed bool) {
		d.status.set(func(s *Status) {
			if s.Doubted = s.Doubted && changed; s.Doubted {
				s.State = Checking
				return
			}
			s.State, s.Err, s.Conflicts, s.Target = Clean, nil, nil, ident.Point{}
			s.Point, s.Number = d.side.From.Point, d.side.From.Number
		})
	})
}

// conflict records that blocks of the disk have unexpected content, and returns the matching
// ErrConflict.
func (d *Disk) conflict(shows mark, blocks ranges.Set, how string) error {
	size, err := d.backing.Size()
	if err != nil {
		return err
	}

	side := d.newSidecar(phaseConflict, shows, mark{})
	side.Blocks = blocks

	if d.side == nil || d.side.Phase != phaseConflict || d.regrouped() {
		if err := d.records.store(side); err != nil {
			return err
		}
	}

	d.side = side
	list := conflictExtents(blocks, size)
	d.status.set(func(s *Status) { s.Conflicts, s.Doubted = list, false })

	err = fmt.Errorf("%w: %d blocks are not what point %v has (%s)", ErrConflict, blocks.Len(), shows.Point, how)
	if !shows.Known {
		err = fmt.Errorf("%w: it has content and no sidecar; policy resync or overwrite adopts it", ErrConflict)
	}
	if len(list) > 0 {
		err = fmt.Errorf("%w, the first at %d+%d", err, list[0].Off, list[0].Len)
	}
	return err
}

func (d *Disk) newSidecar(p phase, from, to mark) *sidecar {
	id := d.spec.ID
	if !d.left.IsZero() {
		id = d.left
	}

	var lost ranges.Set
	if p == phaseClean {
		to, lost = d.watch.seen.inSidecar(d.spec.Group, d.watch.whole), slices.Clone(d.copier.lost.blocks)
	}

	return &sidecar{
		Phase:  p,
		LetGo:  id != d.spec.ID,
		Disk:   id,
		Group:  d.spec.Group,
		Volume: d.spec.Volume,
		From:   from,
		To:     to,
		Blocks: lost,
	}
}

func markOf(c Content) mark {
	return mark{
		Known:  true,
		Number: c.Number(),
		Point:  c.Point(),
		Size:   c.Size(),
		State:  c.State(),
		Scheme: schemeIDOf(c.Scheme()),
	}
}
