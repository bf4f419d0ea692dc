package classify

import (
	"iter"
	"maps"
	"math/bits"
	"sync/atomic"

	"github.com/weirstor/weir/classify/engine"
)

// Outcome describes how a written range was packaged.
type Outcome struct {
	Off, Len int64   // bytes
	Tag      Tag     // of the last write to the range
	Zero     bool    // the range was zeroed or discarded
	Class    Class   // the true class
	Sent     float32 // pack bytes
}

// history holds the outcomes of a volume's recent writes, by area and by shape. Only the areas
// change after it is published.
type history struct {
	areas  *areas
	shapes map[shape]totals // also by place
}

// totals are sums of bytes in which older epochs count less.
type totals struct {
	written, sent float32
	classes       [NumClasses]float32
}

// decay is the weight that the totals of a shape keep when another epoch has writes of that shape.
const decay = 0.5

func (t totals) plus(o totals, weight float32) totals {
	t.written, t.sent = t.written+weight*o.written, t.sent+weight*o.sent
	for c, n := range o.classes {
		t.classes[c] += weight * n
	}
	return t
}

// recall completes the features x of a write of n bytes at off. It returns the write's shape, and
// the totals of that shape. h may be nil.
func (h *history) recall(x *engine.Write, off, n int64) (shape, totals) {
	x[engine.WriteRewritten], x[engine.WriteLarge] = -1, 1
	if h == nil {
		return shapeOf(x), totals{}
	}

	h.areas.recall(x, off, n)
	s := shapeOf(x)
	same, found := h.shapes[s]
	similar := same
	if !found {
		similar, found = h.shapes[s&placeMask]
	}

	if found {
		c := &similar.classes
		if data := c[SmallData] + c[MediumData] + c[LargeData]; data > 0 {
			x[engine.WriteLarge], x[engine.WriteSmall] = c[LargeData]/data, c[SmallData]/data
		}
		x[engine.WriteUnchanged] = similar.classes[ZeroBlock] / similar.written
	}

	return s, same
}

// with returns the history after one more epoch. h may be nil.
func (h *history) with(epoch iter.Seq[Outcome]) *history {
	if h == nil {
		h = &history{areas: new(areas), shapes: map[shape]totals{}}
	}

	recent := map[shape]totals{}
	for o := range epoch {
		h.areas.record(o)
		if s := o.Tag.shape(); s != 0 {
			t := totals{written: float32(o.Len), sent: o.Sent}
			t.classes[o.Class] = t.written
			recent[s], recent[s&placeMask] = t.plus(recent[s], 1), t.plus(recent[s&placeMask], 1)
		}
	}

	next := &history{areas: h.areas, shapes: maps.Clone(h.shapes)}
	for s, t := range recent {
		next.shapes[s] = t.plus(h.shapes[s], decay)
	}

	return next
}

const (
	blockBytes = 4096
	areaBytes  = 32 * blockBytes
	areaSlots  = 2048

	areaSmall    = 1 << 32
	areaKeyShift = 33
)

// areas is a direct-mapped cache of the areas that were written last. The low 32 bits of an entry
// mark the blocks that hold data. They are followed by the bit areaSmall, and by a key that
// identifies the area.
type areas [areaSlots]atomic.Uint64

// find returns the slot and the key of the area at off, and the bits of its blocks that [off, end)
// touches.
func (a *areas) find(off, end int64) (slot *atomic.Uint64, key, blocks uint64) {
	number, from := uint64(off/areaBytes), off%areaBytes
	to := min(from+end-off, areaBytes)
	key = number/areaSlots + 1
	// The key shifts the slot, because file systems put their busiest blocks at multiples of a
	// power of two.
	return &a[(number+key*787)%areaSlots], key, 1<<((to+blockBytes-1)/blockBytes) - 1<<(from/blockBytes)
}

// recall sets the features that describe the area in the middle of a write.
func (a *areas) recall(x *engine.Write, off, n int64) {
	slot, key, blocks := a.find(max(off, (off+n/2)&^(areaBytes-1)), off+n)
	if entry := slot.Load(); entry>>areaKeyShift == key {
		x[engine.WriteRewritten] = float32(bits.OnesCount64(entry&blocks)) / float32(bits.OnesCount64(blocks))
		x[engine.WriteAreaSmall] = float32(entry & areaSmall / areaSmall)
	}
}

func (a *areas) record(o Outcome) {
	end := o.Off + min(o.Len, areaSlots*areaBytes) // a discard can cover terabytes
	for off := o.Off; off < end; off += areaBytes - off%areaBytes {
		slot, key, blocks := a.find(off, end)
		entry := slot.Load()
		if entry>>areaKeyShift != key {
			if o.Zero {
				continue
			}
			entry = key << areaKeyShift
		}

		switch {
		case o.Zero:
			entry &^= blocks
		case o.Class == ZeroBlock:
			entry |= blocks
		case o.Class == LargeData:
			entry = entry&^areaSmall | blocks
		default:
			entry |= areaSmall | blocks
		}

		slot.Store(entry)
	}
}
