package disk

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
)

// Verify reads the whole disk and compares it with the point that it should hold: each block by its
// leaf, and the whole by the state hash in the point's commit. It waits for a change in progress to
// finish.
func (d *Disk) Verify(ctx context.Context, v Volume) (Report, error) {
	ctx, end := d.begin(ctx)
	defer end()
	if err := d.open(ctx); err != nil {
		return Report{}, d.failed(err)
	}
	r, err := d.verify(ctx, v)
	if err != nil {
		return Report{}, fmt.Errorf("verify disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
	}
	return r, nil
}

// VerifyUnlessKnown is like Verify, but reads nothing and returns known = true if no other program
// can have written to the disk since its last full comparison. It does not report a disk as
// different only because of the blocks in Status.Lost.
func (d *Disk) VerifyUnlessKnown(ctx context.Context, v Volume) (r Report, known bool, err error) {
	ctx, end := d.begin(ctx)
	defer end()

	if err := d.open(ctx); err != nil {
		return Report{}, false, d.failed(err)
	}

	d.watch.checkExclusive()
	if d.side != nil && !d.regrouped() && d.side.Phase == phaseClean && d.watch.whole && !d.needsFullCheck && d.watch.seen != (stamp{}) && !d.watch.touched() {
		return Report{Point: d.side.From.Point}, true, nil
	}
	if r, err = d.verify(ctx, v); err != nil {
		return r, false, fmt.Errorf("verify disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
	}
	if d.side.Phase == phaseClean && !d.needsFullCheck {
		r.Differing, r.Differences = 0, nil
	}
	return r, false, nil
}

// verify compares the whole disk with the point that it should hold. A disk that differs is no
// longer reported as clean.
func (d *Disk) verify(ctx context.Context, v Volume) (Report, error) {
	if d.needsFullCheck || d.watch.seen == (stamp{}) { // otherwise the existing stamp detects concurrent writes, even across a restart
		d.watch.fresh()
	}

	_, r, p, err := d.compareAll(ctx, v)
	if err != nil || d.side.Phase != phaseClean {
		return r, err
	}

	if len(p.blocks) > 0 {
		d.needsFullCheck = true
		d.status.markUnverified()
		return r, nil
	}

	return r, d.compared()
}

// compareAll compares the whole disk with the point that it should hold, and returns a plan that
// would fix the differences. Lost blocks are in the report, but not in the plan.
func (d *Disk) compareAll(ctx context.Context, v Volume) (Content, Report, *plan, error) {
	if d.side == nil || d.side.Phase == phaseApplying || d.side.From.Point.IsZero() {
		return nil, Report{}, nil, fmt.Errorf("%w: policy resync or overwrite brings it to the newest point", ErrNoPoint)
	}
	if d.regrouped() {
		return nil, Report{}, nil, fmt.Errorf("%w of the group that its volume has moved to yet", ErrNoPoint)
	}

	c, err := v.At(d.side.From.Point)
	if err != nil {
		return nil, Report{}, nil, err
	}

	r, p, err := d.compareWith(ctx, v, c)
	return c, r, p, err
}

// compareWith is like compareAll for any point.
func (d *Disk) compareWith(ctx context.Context, v Volume, c Content) (Report, *plan, error) {
	blocks, err := d.copier.occupied(ctx, v, c)
	if err != nil {
		return Report{}, nil, err
	}

	r, p := Report{Point: c.Point(), Blocks: blockCount(c.Size()), StateWant: c.State()}, &plan{}
	err = d.copier.walk(ctx, blocks, c, func(block uint64, want BlockInfo, got leaf.Leaf) {
		r.StateGot = r.StateGot.Replace(d.spec.Volume, block, 0, got)
		if want.Leaf != got {
			off := int64(block) * leaf.BlockSize
			r.Differing++
			r.Differences = appendRange(r.Differences, off, min(leaf.BlockSize, c.Size()-off))
			if !d.copier.lost.explains(block, hasherOf(c), got) {
				p.add(block, want.Class)
			}
		}
	})
	return r, p, err
}
