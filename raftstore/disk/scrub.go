package disk

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/ranges"
)

// ScrubResult is the result of Disk.Scrub.
type ScrubResult struct {
	Repaired int64 // bytes that were written again
	Differs  bool  // the disk differs and was left as it is; the next Follow puts it in conflict
}

// errScrubEnded stops a scrub before the end of the disk.
var errScrubEnded = errors.New("the scrub has ended")

// Scrub compares the disk with its point, starting at block from. After each step, it calls step
// with the next block and the bytes read. Unlike Verify, it lets Follow run between its steps. It
// ends early, without an error, if the disk is not clean.
//
// If the disk differs, Scrub repairs it as Repair does, unless its policy is Refuse and another
// program may have written to it. That program may be a server that was started on the disk.
func (d *Disk) Scrub(ctx context.Context, v Volume, from uint64, step func(next uint64, bytes int64) error) (r ScrubResult, err error) {
	var blocks ranges.Set
	err = d.whileClean(ctx, v, func(ctx context.Context, c Content) (err error) {
		blocks, err = d.copier.occupied(ctx, v, c)
		return err
	})
	if err == nil {
		if from > 0 {
			blocks = blocks.Without(blockRange(0, from))
		}
		err = eachStep(blocks, func(first, count uint64) error {
			err := d.whileClean(ctx, v, func(ctx context.Context, c Content) error { return d.scrubStep(ctx, v, c, first, count, &r) })
			if err != nil {
				return err
			}
			return step(first+count, int64(count*leaf.BlockSize))
		})
	}

	if err != nil && !errors.Is(err, errScrubEnded) {
		return r, fmt.Errorf("scrub disk %s at %s: %w", d.spec.ID, d.spec.Place, err)
	}
	return r, nil
}

// whileClean locks the disk and calls do with the point that it holds. It returns errScrubEnded if
// Follow must first deal with the disk.
func (d *Disk) whileClean(ctx context.Context, v Volume, do func(context.Context, Content) error) error {
	if d.Status().State == Failed { // a disk that does not answer would block the lock
		return errScrubEnded
	}

	ctx, end := d.begin(ctx)
	defer end()

	if d.backing == nil || d.side == nil || d.side.Phase != phaseClean || d.side.From.Point.IsZero() || d.regrouped() ||
		d.needsFullCheck || d.watch.touched() {
		return errScrubEnded
	}

	c, err := v.At(d.side.From.Point)
	if errors.Is(err, ErrPointDeleted) {
		return errScrubEnded
	}
	if err != nil {
		return err
	}
	return do(ctx, c)
}

// scrubStep compares a run of blocks. At a difference it deals with the whole disk, and returns
// errScrubEnded.
func (d *Disk) scrubStep(ctx context.Context, v Volume, c Content, first, count uint64, r *ScrubResult) error {
	end := min(first+count, blockCount(c.Size())) // a revert may have made the volume smaller
	if first >= end {
		return errScrubEnded
	}

	differs := false
	err := d.copier.walk(ctx, blockRange(first, end-first), c, func(block uint64, want BlockInfo, got leaf.Leaf) {
		if want.Leaf != got && !d.copier.lost.explains(block, hasherOf(c), got) {
			differs = true
		}
	})
	if err != nil || !differs {
		return err
	}

	d.watch.checkExclusive()
	if d.policy() == Refuse && (!d.watch.whole || d.watch.seen == (stamp{}) || d.watch.touched()) {
		d.needsFullCheck, r.Differs = true, true
		d.status.markUnverified()
		return errScrubEnded
	}

	d.status.markUnverified()
	repair, err := d.repair(ctx, v)
	if err != nil {
		d.needsFullCheck = true
		return err
	}

	r.Repaired = int64(repair.Found.Differing-repair.After.Differing) * leaf.BlockSize
	d.opt.Logger.Warn("the standby disk was damaged, and was repaired", "blocks", repair.Found.Differing, "saved", repair.Saved)
	return errScrubEnded
}
