package clone

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/target"
)

// Step sizes for filling a clone, in bytes.
const (
	fillRange = 1 << 30   // range of the base whose extents are requested at a time
	fillHole  = 1 << 40   // limit to which that range grows after ranges without data
	fillBytes = 1 << 20   // content read at a time
	fillFlush = 256 << 20 // content copied between flushes, so that an interrupted fill loses little progress
)

// Fill copies all blocks that the overlay lacks from the point, while the volume stays in use. It
// never overwrites data written to the clone. On success the whole volume is on stable storage in
// its data file or device, which is then a plain disk, and the point is no longer read. After
// cancellation or a crash, another Fill resumes where this one stopped. If done is not nil, it is
// called with the number of bytes in the overlay and the volume's size.
//
// A damaged block of the point is stored as poison (see Lost), and each later Fill tries it again.
// Fill stops with target.ErrNoSpace at the file system's reserve, which stays free for the writes
// of hosts.
func (d *Device) Fill(ctx context.Context, done func(bytes, size int64)) error {
	leave, err := d.enter(0, 0, true)
	if err != nil {
		return err
	}

	leave()
	if err := d.refillLost(ctx); err != nil {
		return err
	}

	f := filler{d: d, o: d.over, done: done}
	for off, n := int64(0), int64(fillRange); off < d.spec.Size; {
		if err := f.fill(ctx, off, min(off+n, d.spec.Size)); err != nil {
			return fmt.Errorf("fill %s: %w", d.name, err)
		}
		if off, n = off+n, min(4*n, fillHole); f.busy {
			n, f.busy = fillRange, false
		}
	}

	return d.Flush()
}

// Filled reports whether the overlay has the whole volume, durably.
func (d *Device) Filled() bool { return d.over != nil && d.over.complete() }

type filler struct {
	d     *Device
	o     *overlay
	done  func(bytes, size int64)
	bytes int64 // bytes copied since the last flush
	busy  bool  // the range had data
}

// fill copies the absent parts of [off, end).
func (f *filler) fill(ctx context.Context, off, end int64) error {
	for off < end {
		first := uint64(off / BlockBytes)
		c, n := f.o.classify(first, uint64(end-1)/BlockBytes)
		stop := min(end, int64(first+n)*BlockBytes)
		if c == absent {
			if err := f.absent(ctx, off, stop); err != nil {
				return err
			}
		}
		off = stop
		f.report()
	}

	return nil
}

func (f *filler) report() {
	if f.done != nil {
		f.done(f.o.presentBytes(), f.d.spec.Size)
	}
}

// absent copies [off, end), whose blocks were all absent when the caller checked.
func (f *filler) absent(ctx context.Context, off, end int64) error {
	list, err := f.o.base.Extents(off, end-off)
	if err != nil {
		return err
	}

	for _, e := range list {
		for at := e.Off; at < e.Off+e.Len; {
			if err := ctx.Err(); err != nil {
				return err
			}

			n, data := f.next(at, e)
			if data {
				if err := f.d.space().Check("its next step", n); err != nil {
					return err
				}
			}

			if err := f.step(at, n, data); err != nil {
				return err
			}

			at += n
		}
	}

	return nil
}

// next returns the length of the next step within e, starting at offset at, and whether the step
// must read the base. A block that e covers only partly must be read.
func (f *filler) next(at int64, e target.Extent) (n int64, data bool) {
	n = e.Off + e.Len - at
	switch {
	case e.Kind == target.Data:
		return min(n, fillBytes), true
	case at%BlockBytes != 0 || n < BlockBytes:
		return min(n, BlockBytes-at%BlockBytes), true
	}
	return f.o.zeroable(at, n-n%BlockBytes), false
}

// step copies whole blocks. If an extent of the base covers only part of a block, the whole block
// is copied with its first part.
func (f *filler) step(off, n int64, data bool) error {
	leave, err := f.d.enter(off, n, true)
	if err != nil {
		return err
	}
	defer leave()

	first := uint64(off / BlockBytes)
	count := blockCount(off+n) - first
	if data || n <= zeroStep { // a longer step is a hole in both base and data file, and is free to redo
		f.bytes += n
	}

	f.busy = f.busy || data
	if !data {
		err = f.o.fillZero(first, count)
	} else {
		err = f.o.fillData(first, count)
	}

	if err != nil || f.bytes < fillFlush {
		return err
	}

	f.bytes = 0
	f.report()
	return f.o.flush()
}

// fillData copies those of the given blocks that are still absent. It reads the base before taking
// any lock.
func (o *overlay) fillData(first, count uint64) error {
	off := int64(first) * BlockBytes
	p := make([]byte, min(int64(count)*BlockBytes, o.size-off))
	if err := o.salvage(p, off); err != nil {
		return err
	}

	return o.eachAbsent(first, count, func(b, n uint64) error {
		at := int64(b-first) * BlockBytes
		part := p[at:min(at+int64(n)*BlockBytes, int64(len(p)))]
		if err := o.lost.announce(part, off+at); err != nil {
			return err
		}
		return o.install(absent, b, part)
	})
}

func (o *overlay) fillZero(first, count uint64) error {
	return o.eachAbsent(first, count, func(b, n uint64) error { return o.zeroRun(absent, b, n, false) })
}

// eachAbsent calls f with each run of absent blocks, while holding the locks that exclude other
// writers.
func (o *overlay) eachAbsent(first, count uint64, f func(b, n uint64) error) error {
	last := first + count - 1
	defer o.stripes.lock(first, last)()

	o.gate.RLock()
	defer o.gate.RUnlock()

	if err := o.beginChange(first, last); err != nil {
		return err
	}

	for b := first; b <= last; {
		c, n := o.classify(b, last)
		if c == absent {
			if err := f(b, n); err != nil {
				return err
			}
		}
		b += n
	}

	return nil
}
