package disk

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/errkind"
)

// ErrNoPoint says that there is no point that a disk could be compared with.
var ErrNoPoint = errkind.Invalid.Errorf("the disk shows no point")

// Repair is what Repair has done.
type Repair struct {
	Found Report // what differed, before
	After Report // the same afterwards; the zero Report if nothing differed
	Saved string // file with what was replaced, format-store.md, 4.1; empty if nothing was
}

// Repair compares the whole disk with the point that it shows, and writes the blocks that differ, after saving what they
// have. A crash in the middle is made good by the next Follow, as for a change to another point. It reads the disk again
// before it returns. A disk in conflict is clean then, whatever its policy, and follows on. Errors: ErrNoPoint, ErrGone,
// or the disk's.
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
	if d.doubt || d.watch.seen == (stamp{}) {
		d.watch.fresh()
	}
	c, found, p, err := d.compareAll(ctx, v)
	r.Found = found
	if err != nil {
		return r, err
	}
	if len(p.blocks) == 0 && d.side.Phase == phaseClean {
		return r, d.compared()
	}
	d.watch.whole = true
	if r.Saved, err = d.records.save(ctx, d.backing, p.blocks); err != nil {
		return r, err
	}
	d.doubt, d.left = false, ident.UUID{}
	if err := d.change(ctx, markOf(c), c, p); err != nil {
		return r, d.failed(err)
	}
	_, r.After, _, err = d.compareAll(ctx, v)
	if err == nil && r.After.Differing > 0 {
		err = fmt.Errorf("%w: %d blocks differ again after they were written", ErrConflict, r.After.Differing)
	}
	return r, err
}
