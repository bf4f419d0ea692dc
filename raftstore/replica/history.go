package replica

import (
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
)

// volume is the history of a follower's volume, for package disk.
type volume struct{ f *follower }

var _ disk.Volume = (*volume)(nil)

func (v *volume) Newest(needs ...uint64) (disk.Content, error) {
	spec := v.f.d.Spec()
	newest := v.f.g.pinNewestComplete(spec.ID, spec.Volume, needs)
	if newest == nil {
		return nil, nil
	}
	return v.content(newest), nil
}

func (v *volume) content(h *stored) *content {
	rec := h.Find(v.f.d.Spec().Volume)
	return &content{h: h, view: view{s: v.f.s, group: h.Group, volume: rec.Number, number: h.Number, size: rec.Size}}
}

func (v *volume) At(p ident.Point) (disk.Content, error) {
	rec, err := v.f.s.index.Points.Lookup(p)
	if isNoPoint(err) {
		return nil, fmt.Errorf("%w: %w", disk.ErrGone, err)
	}
	if err != nil {
		return nil, err
	}
	h, err := newStored(rec)
	if err != nil {
		return nil, err
	}
	if rec.Find(v.f.d.Spec().Volume) == nil {
		return nil, fmt.Errorf("%w: point %v does not have the volume", disk.ErrGone, p)
	}
	return v.content(h), nil
}

func (v *volume) Changed(from, to disk.Content, f func(first, count uint64) error) error {
	t := to.(*content)
	o, _ := from.(*content)
	if o == nil {
		return t.view.runs(f)
	}
	slots, err := t.view.differing(&o.view)
	if err != nil {
		return err
	}
	first, count := uint64(0), uint64(0)
	for it := slots.Iterator(); it.HasNext(); {
		slot := it.Next()
		if count > 0 && slot == first+count {
			count++
			continue
		}
		if count > 0 {
			if err := f(first*index.SlotBlocks, count*index.SlotBlocks); err != nil {
				return err
			}
		}
		first, count = slot, 1
	}
	if count == 0 {
		return nil
	}
	return f(first*index.SlotBlocks, count*index.SlotBlocks)
}

// content is a volume at one point, for package disk. The point is kept while the disk needs it.
type content struct {
	h    *stored
	view view
}

func (c *content) Point() ident.Point { return c.h.Point.Point }

func (c *content) Number() uint64 { return c.h.Number }

func (c *content) Size() int64 { return c.view.size }

func (c *content) State() leaf.State {
	for i := range c.h.Volumes {
		if c.h.Volumes[i].Number == c.view.volume {
			return c.h.state(c.h.Volumes[i].ID).State
		}
	}
	return leaf.State{}
}

func (c *content) ReadAt(p []byte, off int64) error { return c.view.ReadAt(p, off) }

func (c *content) Blocks(first uint64, out []disk.BlockInfo) error {
	b := make([]index.Block, len(out))
	if err := c.view.leaves(first, b); err != nil {
		return err
	}
	for i := range b {
		out[i] = disk.BlockInfo{Leaf: b[i].Leaf, Class: b[i].Class}
	}
	return nil
}

// differing returns slots outside of which w is what it was at from. Where no list of changes leads from there, as when the volume has
// left its group and come back, these are all that have content in either.
func (w *view) differing(from *view) (*roaring64.Bitmap, error) {
	if from.volume == w.volume && from.number <= w.number {
		return w.s.index.Changed(w.volume, from.number, w.number)
	}
	slots := roaring64.New()
	add := func(first, count uint64) error {
		slots.AddRange(first/index.SlotBlocks, (first+count)/index.SlotBlocks)
		return nil
	}
	return slots, errors.Join(from.runs(add), w.runs(add))
}
