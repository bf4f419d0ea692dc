package disk

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/errkind"
	"github.com/weirstor/weir/target/ranges"
)

// ErrNoPoint means that there is no point with which the disk could be compared.
var ErrNoPoint = errkind.Invalid.Errorf("the disk holds no recovery point")

// Repair is the result of Disk.Repair.
type Repair struct {
	Found Report // the comparison before the repair
	After Report // the comparison afterwards; zero if nothing differed
	Saved string // file with the overwritten blocks (docs/dev/formats/store.md, 4.1); empty if there were none
}

// Repair compares the whole disk with the point that it should hold, saves the blocks that differ,
// rewrites them, and reads the disk again to verify it. After a crash, the next Follow completes
// the repair like any other change. A disk in conflict becomes clean and is updated again, whatever
// its policy. If the node lacks the disk's point, for example after it was restored from a copy,
// Repair uses the newest point. It fails with ErrNoPoint, ErrPointDeleted or an I/O error.
func (d *Disk) Repair(ctx context.Context, v Volume) (Repair, error) {
	ctx, end := d.begin(ctx)
	defer end()
	if err := d.open(ctx); err != nil {
		return Repair{}, d.failed(err)
	}
	r, err := d.repair(ctx, v)
	if err != nil {
		return r, fmt.Errorf("repair disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
	}
	return r, nil
}

func (d *Disk) repair(ctx context.Context, v Volume) (r Repair, err error) {
	if d.needsFullCheck || d.watch.seen == (stamp{}) {
		d.watch.fresh()
	}

	c, found, p, err := d.compareAll(ctx, v)
	if errors.Is(err, ErrPointDeleted) || d.cannotRedo() {
		c, found, p, err = d.compareWithNewest(ctx, v)
	}

	r.Found = found
	if err != nil {
		return r, err
	}

	recorded := d.side.Phase == phaseClean && d.side.From.Point == c.Point()
	if found.Differing == 0 && recorded {
		return r, d.compared()
	}

	d.watch.whole = true
	if r.Saved, err = d.records.save(ctx, d.backing, p.blocks); err != nil {
		return r, err
	}

	d.needsFullCheck, d.left = false, ident.UUID{}
	p.blocks = ranges.Union(p.blocks, d.copier.lost.blocks)
	if err := d.change(ctx, markOf(c), c, p); err != nil {
		return r, d.failed(err)
	}

	_, r.After, p, err = d.compareAll(ctx, v)
	if err == nil && len(p.blocks) > 0 {
		err = fmt.Errorf("%w: %d blocks differ again after they were written", ErrConflict, p.blocks.Len())
	}
	return r, err
}

// cannotRedo reports whether the disk was left between two points that are no longer stored.
func (d *Disk) cannotRedo() bool {
	interrupted := d.side != nil && d.side.Phase == phaseApplying && !d.regrouped()
	return interrupted && d.Status().State == Conflict
}

// compareWithNewest is like compareAll for a disk whose own point is no longer stored.
func (d *Disk) compareWithNewest(ctx context.Context, v Volume) (Content, Report, *plan, error) {
	newest, err := v.Newest(d.needs()...)
	if err != nil {
		return nil, Report{}, nil, err
	}
	if newest == nil {
		return nil, Report{}, nil, fmt.Errorf("%w, and the volume has no other complete point yet", ErrPointDeleted)
	}
	r, p, err := d.compareWith(ctx, v, newest)
	return newest, r, p, err
}
