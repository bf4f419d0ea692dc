package store

import (
	"bytes"
	"context"
	"errors"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
)

// Change is a run of changed blocks of one class. It is given in bytes and clipped to the requested
// range.
type Change struct {
	Off, Len int64
	Class    classify.Class // as recorded in the index; ZeroBlock if the run reads as zeroes
	Zero     bool           // the blocks are all zero at the point
}

// ChangeTotal is the sum of several changes.
type ChangeTotal struct {
	Chunks uint64 // number of runs
	Bytes  uint64
}

// Explanation lists the changes that a point made to a range of a volume.
type Explanation struct {
	Changes []Change                         // in address order
	Totals  [classify.NumClasses]ChangeTotal // by class, including the omitted changes
	Omitted uint64                           // number of changes beyond the limit
	Since   ident.Point                      // the point compared with; zero for a volume of zeroes
	End     int64                            // the byte offset at which the comparison stopped

	// Complete means that the changes are exactly those of the point's own epoch. If it is false,
	// the epoch's base point is no longer stored, and the list combines all epochs between Since
	// and the point.
	Complete bool
}

// Diff lists at most limit runs of blocks that differ between from and to in [off, end). A nil from
// stands for a volume of zeroes. It examines at most slotsMax slots, and reports in End how far it
// got. The caller sets Since and Complete.
//
// Blocks that are stored apart are read and compared if their leaves are equal, or are of different
// schemes.
func Diff(ctx context.Context, from, to *View, off, end int64, limit, slotsMax int) (Explanation, error) {
	e := differ{from: from, to: to, limit: limit, slotsMax: slotsMax, out: Explanation{End: end}}
	err := e.run(ctx, off, end)
	return e.out, err
}

// differ compares two views of a volume.
type differ struct {
	from, to *View // a nil from stands for zeroes
	limit    int
	slotsMax int
	cost     int // so far, in slots
	out      Explanation
	last     Change // the run that is not in out yet; empty if Len is 0
}

func (e *differ) run(ctx context.Context, off, end int64) error {
	r, err := e.to.s.Index.NewReader()
	if err != nil {
		return err
	}

	next, err := e.slots(r)
	looked := 0
	for at := uint64(off / index.SlotBytes); err == nil; looked++ {
		var slot uint64
		var ok bool
		if slot, ok, err = next(at); err != nil || !ok || int64(slot)*index.SlotBytes >= end {
			break
		}

		if e.cost >= e.slotsMax {
			e.out.End = max(off, int64(slot)*index.SlotBytes)
			break
		}

		if err = e.slot(r, slot, off, end); err == nil && looked%1024 == 0 {
			err = ctx.Err()
		}

		at = slot + 1
	}

	e.flush()
	return errors.Join(err, r.Close())
}

// slots returns a function that finds the first slot, at or after the given one, in which the views
// may differ. The function must be called with ascending arguments.
func (e *differ) slots(r *index.Reader) (func(uint64) (uint64, bool, error), error) {
	var s index.Slot
	to := func(at uint64) (uint64, bool, error) { return r.Next(e.to.volume, at, e.to.number, &s) }
	if e.from == nil {
		return to, nil
	}

	if e.from.volume == e.to.volume {
		changed, err := e.to.s.Index.Changed(e.to.volume, e.from.number, e.to.number)
		if err != nil {
			return nil, err
		}
		it := changed.Iterator()
		return func(at uint64) (uint64, bool, error) {
			if it.AdvanceIfNeeded(at); !it.HasNext() {
				return 0, false, nil
			}
			return it.PeekNext(), true, nil
		}, nil
	}

	return func(at uint64) (uint64, bool, error) {
		a, inTo, err := to(at)
		if err != nil {
			return 0, false, err
		}
		b, inFrom, err := r.Next(e.from.volume, at, e.from.number, &s)
		if inFrom && (!inTo || b < a) {
			a = b
		}
		return a, inTo || inFrom, err
	}, nil
}

// slot compares one slot within [off, end).
func (e *differ) slot(r *index.Reader, slot uint64, off, end int64) error {
	var before, now index.Slot
	if e.from != nil {
		if _, err := r.Lookup(e.from.volume, slot, e.from.number, &before); err != nil {
			return err
		}
	}

	if _, err := r.Lookup(e.to.volume, slot, e.to.number, &now); err != nil {
		return err
	}

	e.cost++
	changed := e.changed(slot, &before, &now)
	for i := range now {
		at := int64(slot)*index.SlotBytes + int64(i)*leaf.BlockSize
		first, last := max(at, off), min(at+leaf.BlockSize, end)
		if changed&(1<<i) != 0 && first < last {
			e.add(Change{Off: first, Len: last - first, Class: now[i].Class, Zero: now[i].IsZero()})
		}
	}

	return nil
}

// readCost is the cost of reading a slot at both points, relative to that of looking it up.
const readCost = 64

// changed returns a bit for each block of a slot whose content differs between the points. The
// leaves decide for damaged blocks, so that a repaired block does not count as changed.
func (e *differ) changed(slot uint64, before, now *index.Slot) uint16 {
	var otherLeaf, converted uint16
	for i := range now {
		if now[i].Leaf != before[i].Leaf {
			otherLeaf |= 1 << i
		}
		block := int64(slot)*index.SlotBlocks + int64(i)
		if e.from != nil && e.from.scheme.KeyAt(block) != e.to.scheme.KeyAt(block) {
			converted |= 1 << i
		}
	}

	storedApart := now.Mask() & before.Mask() &^ now.Shared(before)
	undecided := storedApart & (converted | ^otherLeaf)
	if undecided == 0 {
		return otherLeaf
	}

	otherBytes, err := e.compareBytes(slot)
	if IsDamage(err) {
		return otherLeaf
	}
	if err != nil { // a block that is listed in vain only costs time
		return otherLeaf | undecided
	}
	return otherBytes
}

// compareBytes reads a slot at both points, and returns a bit for each block that differs.
func (e *differ) compareBytes(slot uint64) (differing uint16, err error) {
	e.cost += readCost
	old, current := slotBuffers.Get().(*[index.SlotBytes]byte), slotBuffers.Get().(*[index.SlotBytes]byte)
	defer slotBuffers.Put(old)
	defer slotBuffers.Put(current)

	if err := e.from.ReadAt(old[:], int64(slot)*index.SlotBytes); err != nil {
		return 0, err
	}
	if err := e.to.ReadAt(current[:], int64(slot)*index.SlotBytes); err != nil {
		return 0, err
	}

	for i := range index.SlotBlocks {
		at := i * leaf.BlockSize
		if !bytes.Equal(old[at:][:leaf.BlockSize], current[at:][:leaf.BlockSize]) {
			differing |= 1 << i
		}
	}
	return differing, nil
}

func (e *differ) add(c Change) {
	if l := &e.last; l.Len > 0 && l.Off+l.Len == c.Off && l.Class == c.Class && l.Zero == c.Zero {
		l.Len += c.Len
		return
	}
	e.flush()
	e.last = c
}

func (e *differ) flush() {
	if e.last.Len == 0 {
		return
	}

	t := &e.out.Totals[e.last.Class]
	t.Chunks++
	t.Bytes += uint64(e.last.Len)

	if len(e.out.Changes) < e.limit {
		e.out.Changes = append(e.out.Changes, e.last)
	} else {
		e.out.Omitted++
	}

	e.last = Change{}
}

// ChangedSince calls f with runs of blocks outside of which w equals from. A nil from stands for a
// volume of zeroes.
func (w *View) ChangedSince(from *View, f func(first, count uint64) error) error {
	if from == nil {
		return w.runs(f)
	}

	slots, err := w.differing(from)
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

// differing returns a set of slots outside of which w equals from. If the index has no list of
// changes between them, for example because the volume left its group and came back, the set has
// every slot with content in either view.
func (w *View) differing(from *View) (*roaring64.Bitmap, error) {
	if from.volume == w.volume && from.number <= w.number {
		return w.s.Index.Changed(w.volume, from.number, w.number)
	}
	slots := roaring64.New()
	add := func(first, count uint64) error {
		slots.AddRange(first/index.SlotBlocks, (first+count)/index.SlotBlocks)
		return nil
	}
	err := from.runs(add)
	if err == nil {
		err = w.runs(add)
	}
	return slots, err
}
