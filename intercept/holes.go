package intercept

import (
	"errors"
	"io"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/leaf"
)

// Volumes are mostly empty, so code that scans one first asks where there may be data. A range that
// is a hole in every layer and in the base is skipped in one step, whatever its length. A range
// whose state is unknown is reported as data, and the caller finds out by reading it.

// notZero reports whether the block is not known to be zero.
func notZero(e leaf.Entry) bool { return !e.Known || !e.Matches(0) }

// written reports whether the entry is set and describes a block that is not zero.
func written(e leaf.Entry) bool { return e.Set() && !e.Matches(0) }

// dataFrom returns the first offset in [off, end) at which the base may hold nonzero data, or end
// if there is none.
func (b *base) dataFrom(off, end int64) (int64, error) {
	last := alignUp(end) / leaf.BlockSize
	for off < end {
		block, err := b.leaves.Find(off/leaf.BlockSize, last, notZero)
		if err != nil {
			return off, err
		}
		if block == last {
			return end, nil
		}

		off = max(off, block*leaf.BlockSize)
		var e [1]leaf.Entry
		if err := b.leaves.Load(e[:], block); err != nil || e[0].Known {
			return off, err
		}

		// The block has no leaf, as is usual in an adopted image. A hole in the file counts as
		// zeroes, unless a leaf shows that there should be data.
		data, err := b.allocation().NextData(off)
		if errors.Is(err, io.EOF) {
			data, err = end, nil
		}
		if err != nil || data < off+leaf.BlockSize {
			return off, err
		}

		data = min(data, end)
		if block, err = b.leaves.Find(block, alignUp(data)/leaf.BlockSize, written); err != nil {
			return off, err
		}

		off = max(off, min(data, block*leaf.BlockSize))
		if off < data {
			return off, nil
		}
	}

	return end, nil
}

// dataFrom is like base.dataFrom for the volume as seen through st, which the caller must have
// pinned. See read for at.
func (c *contentReader) dataFrom(st *stack, b *base, off, end int64, at *pastPoint) (int64, error) {
	return c.dataBelow(st.layers, b, off, end, at)
}

func (c *contentReader) dataBelow(layers []*layer, b *base, off, end int64, at *pastPoint) (int64, error) {
	if len(layers) == 0 {
		return c.shadows.dataFrom(b, off, end, at)
	}

	below := layers[:len(layers)-1]
	v := layers[len(layers)-1].volume(b.number)
	if v == nil {
		return c.dataBelow(below, b, off, end, at)
	}

	var m extent.Map = v.get()
	for off < end {
		e, ok := m.First(off, end)
		if !ok {
			return c.dataBelow(below, b, off, end, at)
		}

		if off < e.Off {
			if data, err := c.dataBelow(below, b, off, e.Off, at); err != nil || data < e.Off {
				return data, err
			}
		}

		if !e.Zero() {
			return e.Off, nil
		}

		off = e.End()
	}

	return end, nil
}

// dataFrom is like base.dataFrom for the base as it was at the point at, if that is not nil. It
// checks the base first: a block that is in no shadow afterwards had not been overwritten when it
// was checked.
func (sh *shadows) dataFrom(b *base, off, end int64, at *pastPoint) (int64, error) {
	first, err := b.dataFrom(off, end)
	if err != nil || at == nil {
		return first, err
	}

	sh.reading.RLock()
	defer sh.reading.RUnlock()

	for _, s := range *sh.chain.Load() {
		f := s.file(b.number)
		if s.end < at.end || f == nil || first == off {
			continue
		}
		block, err := f.leaves.Find(off/leaf.BlockSize, alignUp(first)/leaf.BlockSize, written)
		if err != nil {
			return off, err
		}
		first = max(off, min(first, block*leaf.BlockSize))
	}

	return first, nil
}

// DataFrom returns the first offset in [off, end) at which the view may hold nonzero data, or end
// if there is none. The cost of skipping a hole does not depend on its length.
func (v *view) DataFrom(off, end int64) int64 {
	v.pin.mu.RLock()
	defer v.pin.mu.RUnlock()

	stop := min(end, v.size)
	for off < stop && !v.pin.released && !v.unknown {
		to, next := stop, stop
		if from, until, ok := v.unsent.Next(off, stop); ok {
			to, next = from, until
		}

		data, err := v.pin.content.dataFrom(v.pin.stack, v.base, off, to, &v.pin.pastPoint)
		if err != nil {
			return off
		}
		if data < to {
			return data
		}

		off = next
	}

	if off < stop {
		return off
	}
	return end
}

// DataFrom returns the first offset in [off, end) at which the volume may currently hold nonzero
// data, or end if there is none.
func (v *Volume) DataFrom(off, end int64) int64 {
	st := v.group.stacks.pin()
	defer v.group.stacks.unpin(st)
	stop := min(end, v.Size())
	data, err := v.group.content.dataFrom(st, v.base, off, stop, nil)
	switch {
	case err != nil:
		return off
	case data < stop:
		return data
	}
	return end
}

// DataFrom returns the first offset in [off, end) at which volume i may hold nonzero data so far,
// or end if there is none.
func (r *Restoring) DataFrom(i int, off, end int64) int64 {
	data, err := r.volumes[i].base.dataFrom(off, end)
	if err != nil {
		return off
	}
	return data
}
