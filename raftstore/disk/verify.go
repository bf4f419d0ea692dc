package disk

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
)

// Verify reads the whole disk and compares it with the point that it shows: every block by its leaf, and all of it by
// the state hash in the point's commit. It waits for a change that is under way.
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

// VerifyUnlessKnown is Verify for a disk that may have been written to by others since all of it was last compared. known says that it
// was not, and nothing was read.
func (d *Disk) VerifyUnlessKnown(ctx context.Context, v Volume) (r Report, known bool, err error) {
	ctx, end := d.begin(ctx)
	defer end()
	if err := d.open(ctx); err != nil {
		return Report{}, false, d.failed(err)
	}
	d.watch.checkAlone()
	if d.side != nil && !d.regrouped() && d.side.Phase == phaseClean && d.watch.whole && !d.doubt && d.watch.seen != (stamp{}) && !d.watch.touched() {
		return Report{Point: d.side.From.Point}, true, nil
	}
	if r, err = d.verify(ctx, v); err != nil {
		err = fmt.Errorf("verify disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
	}
	return r, false, err
}

// verify compares the whole disk with the point that it shows. One that differs is not called clean any more.
func (d *Disk) verify(ctx context.Context, v Volume) (Report, error) {
	if d.doubt || d.watch.seen == (stamp{}) { // else the one that it has shows whether anybody writes meanwhile, also to who starts anew
		d.watch.fresh()
	}
	_, r, p, err := d.compareAll(ctx, v)
	if err != nil || d.side.Phase != phaseClean {
		return r, err
	}
	if len(p.blocks) > 0 {
		d.doubt = true
		d.board.doubted()
		return r, nil
	}
	return r, d.compared()
}

// compareAll compares the whole disk with the point that it shows, and plans what would make it equal.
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
	blocks, err := d.copier.occupied(ctx, v, c)
	if err != nil {
		return nil, Report{}, nil, err
	}
	r, p := Report{Point: c.Point(), Blocks: blockCount(c.Size()), StateWant: c.State()}, &plan{}
	err = d.copier.walk(ctx, blocks, c, func(block uint64, want BlockInfo, got leaf.Leaf) {
		r.StateGot = r.StateGot.Replace(d.spec.Volume, block, 0, got)
		if want.Leaf != got {
			off := int64(block) * leaf.BlockSize
			r.Differing++
			r.Differences = appendRange(r.Differences, off, min(leaf.BlockSize, c.Size()-off))
			p.add(block, want.Class)
		}
	})
	return c, r, p, err
}
