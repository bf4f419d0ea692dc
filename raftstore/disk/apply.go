package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
)

// stepBlocks is how many blocks are read, compared or written at a time: 1 MiB.
const stepBlocks = 256

// apply brings a clean disk to a point.
func (d *Disk) apply(ctx context.Context, v Volume, to Content) error {
	from, err := d.shown(v)
	if errors.Is(err, ErrGone) {
		if d.spec.Policy == Refuse {
			return fmt.Errorf("%w: point %v, which it shows, is not held any more, so its content can not be checked; "+
				"policy resync or overwrite brings it on", ErrConflict, d.side.From.Point)
		}
		return d.resync(ctx, v, to)
	}
	if err != nil {
		return err
	}
	d.set(func(s *Status) { s.State, s.Target = Checking, to.Point() })
	p, err := d.difference(ctx, v, from, to)
	if err != nil {
		return err
	}
	if len(p.foreign) > 0 {
		if d.spec.Policy == Refuse {
			return d.conflict(d.side.From, p.foreign, "checked before an apply")
		}
		return d.resync(ctx, v, to)
	}
	return d.change(ctx, d.side.From, to, p)
}

// shown returns the content of the point that the disk shows; nil for nothing but zeroes.
func (d *Disk) shown(v Volume) (Content, error) {
	if d.side.From.Point.IsZero() {
		return nil, nil
	}
	return v.At(d.side.From.Point)
}

// clip cuts the data of a block at the end of a volume of size bytes.
func clip(data []byte, block uint64, size int64) []byte {
	return data[:max(0, min(int64(len(data)), size-int64(block)*leaf.BlockSize))]
}

// change makes the planned changes: list durable, blocks, new point durable.
func (d *Disk) change(ctx context.Context, from mark, to Content, p *plan) error {
	if d.touched() {
		return d.written()
	}
	d.watched()
	d.set(func(s *Status) { s.State, s.Target = Applying, to.Point() })
	if err := cmp.Or(ctx.Err(), d.staying.Err()); err != nil { // the last moment for it: what has begun is finished, so that a disk that is let go shows a point
		return err
	}
	side := d.newSidecar(phaseApplying, from, markOf(to))
	side.Blocks = p.written()
	if err := side.store(d.opt.FS, d.sidecarPath()); err != nil {
		return err
	}
	d.side = side
	return d.finish(to, p)
}

// finish writes the blocks of an applying sidecar, the important ones of the plan first, and makes the disk clean. Without a plan
// all of them come from the store.
func (d *Disk) finish(to Content, p *plan) error {
	if err := d.grow(to.Size()); err != nil {
		return err
	}
	d.set(func(s *Status) {
		s.ChangeBytes, s.ChangedBytes = int64(p.important.blocks()+d.side.Blocks.blocks())*leaf.BlockSize, 0
	})
	if err := d.writeAll(to, p.important, nil, small); err != nil {
		return err
	}
	if err := d.writeAll(to, d.side.Blocks, p.bridges, urgencyOf(d.side.Blocks.blocks())); err != nil {
		return err
	}
	if err := d.backing.Sync(); err != nil {
		return err
	}
	d.watched()
	d.fresh()
	if err := d.noteShown(); err != nil {
		return err
	}
	side := d.newSidecar(phaseClean, d.side.To, mark{})
	if err := side.store(d.opt.FS, d.sidecarPath()); err != nil {
		return err
	}
	d.side = side
	d.set(func(s *Status) { s.ChangeBytes, s.ChangedBytes, s.LastChange = 0, 0, time.Since(d.began) })
	d.clean()
	return nil
}

// writeAll writes blocks, in steps between which it holds back for more urgent work at other disks.
func (d *Disk) writeAll(to Content, blocks, bridges runs, u urgency) error {
	d.job.become(u)
	return blocks.pieces(stepBlocks, func(first, count uint64) error {
		if err := d.job.step(d.finishing); err != nil {
			return err
		}
		var among runs
		among, bridges = bridges.before(first + count)
		return d.write(to, first, count, among)
	})
}

// grow makes the disk as large as the volume. What lies behind the old size is not known and made zero.
func (d *Disk) grow(size int64) error {
	if err := d.backing.Grow(size); err != nil {
		return err
	}
	if old := d.side.From.Size; d.side.From.Known && old < size {
		return d.backing.Zero(old, size-old)
	}
	return nil
}

// write brings a run of at most stepBlocks blocks over from the store, but for the bridges among them, which the disk has.
func (d *Disk) write(to Content, first, count uint64, bridges runs) error {
	off := int64(first) * leaf.BlockSize
	n := min(int64(count)*leaf.BlockSize, to.Size()-off)
	if n <= 0 {
		return nil
	}
	if int64(cap(d.buf)) < n {
		d.buf = make([]byte, stepBlocks*leaf.BlockSize)
	}
	b := d.buf[:n]
	if err := d.gather(to, first, b, bridges); err != nil {
		return err
	}
	for at := int64(0); at < n; {
		zero, k := stretch(b[at:])
		var err error
		if zero {
			err = d.backing.Zero(off+at, k)
		} else {
			err = d.backing.WriteAt(b[at:at+k], off+at)
		}
		if err != nil {
			return err
		}
		at += k
	}
	d.set(func(s *Status) { s.AppliedBytes, s.ChangedBytes = s.AppliedBytes+n, s.ChangedBytes+n })
	return nil
}

// stretch returns how far b goes on, by whole blocks, being zero or not being zero.
func stretch(b []byte) (zero bool, n int64) {
	zero = leaf.IsZero(b[:min(len(b), leaf.BlockSize)])
	for at := 0; at < len(b); at += leaf.BlockSize {
		end := min(len(b), at+leaf.BlockSize)
		if leaf.IsZero(b[at:end]) != zero {
			return zero, int64(at)
		}
	}
	return zero, int64(len(b))
}

// redo completes a change that a crash has cut off, by writing the listed blocks again whatever the disk has there. If
// the point that it was going to is gone, the blocks are written as newest has them, with those that newest has changed.
func (d *Disk) redo(ctx context.Context, v Volume, newest Content) error {
	d.set(func(s *Status) { s.State, s.Target = Applying, d.side.To.Point })
	d.seen, d.whole = stamp{}, false // who else has written to it since can not be told
	to, err := v.At(d.side.To.Point)
	if err == nil {
		return d.finish(to, &plan{})
	}
	if !errors.Is(err, ErrGone) {
		return err
	}
	from, err := d.shown(v)
	if errors.Is(err, ErrGone) || !d.side.From.Known {
		if d.spec.Policy == Refuse {
			return fmt.Errorf("%w: it was left between points %v and %v, which are not held any more; policy resync or "+
				"overwrite brings it on", ErrConflict, d.side.From.Point, d.side.To.Point)
		}
		return d.resync(ctx, v, newest)
	}
	if err != nil {
		return err
	}
	p := &plan{blocks: d.side.Blocks}
	var further runs
	err = v.Changed(from, newest, func(first, count uint64) error {
		further = append(further, run{first, count})
		return nil
	})
	if err != nil {
		return err
	}
	p.blocks = p.blocks.union(further)
	return d.change(ctx, d.side.From, newest, p)
}
