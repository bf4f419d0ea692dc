package replica

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// pendingSlot is a slot that waits for its frame's location.
type pendingSlot struct {
	volume   uint32
	slot     uint64
	older    index.Slot // at the point before
	own      *index.Slot
	now      index.Slot // to be written, its changed blocks without location
	fresh    uint16     // the changed blocks that have content
	position storepack.Position
}

// Frames are appended to store packs in batches of about this many bytes, or for this many slots.
const (
	batchBytes = 1 << 20
	batchSlots = 2048
)

// write moves all blocks of the assembly to store packs and their entries to the intake.
func (a *assembly) write() error {
	for _, v := range a.order {
		if err := a.writeVolume(v); err != nil {
			return err
		}
	}
	return a.appendFrames()
}

func (a *assembly) writeVolume(v *newVolume) error {
	if len(v.blocks) == 0 {
		return nil
	}
	order := make([]uint64, 0, len(v.blocks))
	for i := range v.blocks {
		order = append(order, i)
	}
	slices.Sort(order)
	a.builder.Start(v.number, a.e.Number)
	for len(order) > 0 {
		slot, n := order[0]/index.SlotBlocks, 1
		for n < len(order) && order[n]/index.SlotBlocks == slot {
			n++
		}
		if err := a.writeSlot(v, slot, order[:n]); err != nil {
			return err
		}
		order = order[n:]
		if a.builder.Len() >= batchBytes || len(a.waiting) >= batchSlots {
			if err := a.appendFrames(); err != nil {
				return err
			}
			a.builder.Start(v.number, a.e.Number)
		}
	}
	clear(v.blocks)
	return nil
}

// writeSlot adds the blocks of one slot that really differ to the builder.
func (a *assembly) writeSlot(v *newVolume, slot uint64, order []uint64) error {
	w := pendingSlot{volume: v.number, slot: slot}
	at, err := a.reader.Lookup(v.number, slot, a.e.Number, &w.now)
	if err != nil {
		return err
	}
	w.older = w.now
	if at == a.e.Number {
		own := w.now
		w.own = &own
		if _, err := a.reader.Lookup(v.number, slot, a.e.Number-1, &w.older); err != nil {
			return err
		}
	}
	var changed [index.SlotBlocks]storepack.Block
	n, referred := 0, false
	for _, i := range order {
		if at := v.blocks[i].there; at != nil {
			now := &w.now[i%index.SlotBlocks]
			v.state = v.state.Replace(v.id, i, now.Leaf, at.Leaf)
			*now, referred = *at, true
			continue
		}
		k, differs, err := a.change(v, i, v.blocks[i], &w.now[i%index.SlotBlocks])
		if err != nil {
			return err
		}
		if differs {
			changed[n] = k
			n++
		}
	}
	if n > 0 {
		w.position = a.builder.Add(slot, changed[:n])
	}
	if n > 0 || referred {
		for _, k := range changed[:n] {
			w.now[k.Index] = index.Block{Leaf: k.Leaf, Class: k.Class}
			if k.Data != nil {
				w.fresh |= 1 << k.Index
			}
		}
		a.waiting = append(a.waiting, w)
	}
	for _, i := range order {
		a.release(v.blocks[i])
	}
	return nil
}

func (a *assembly) release(b *newBlock) {
	a.bytes -= blockCost
	if b.data != nil {
		blocks.Put(b.data)
		b.data = nil
		a.bytes -= leaf.BlockSize
	}
}

// change compares block i with what the index has, and counts a difference in the volume's state hash.
func (a *assembly) change(v *newVolume, i uint64, b *newBlock, now *index.Block) (storepack.Block, bool, error) {
	k := storepack.Block{Index: uint8(i % index.SlotBlocks), Class: b.class}
	if b.data != nil {
		data := b.data[:min(leaf.BlockSize, v.size-int64(i)*leaf.BlockSize)]
		if k.Leaf = leaf.Of(data); k.Leaf != 0 {
			k.Data = data
		}
	}
	if k.Leaf == now.Leaf {
		if k.Leaf == 0 {
			return k, false, nil
		}
		same, err := a.sameContent(now, k.Data)
		if err != nil {
			return k, false, medium(int64(i)*leaf.BlockSize, leaf.BlockSize, err)
		}
		if same {
			return k, false, nil
		}
	}
	v.state = v.state.Replace(v.id, i, now.Leaf, k.Leaf)
	if k.Data == nil {
		k.Class = 0
	}
	return k, true, nil
}

// appendFrames appends the frames that were built and puts the entries that waited for their locations.
func (a *assembly) appendFrames() error {
	if len(a.waiting) == 0 {
		return nil
	}
	var refs []storepack.Ref
	if !a.builder.Empty() {
		var batch storepack.Batch
		var err error
		if refs, batch, err = a.s.store.Append(&a.builder); err != nil {
			return err
		}
		a.batches = append(a.batches, batch)
	}
	bytes, blocks := int64(0), 0
	for _, r := range refs {
		bytes += int64(r.Len)
	}
	a.s.written.Add(bytes)
	for i := range a.waiting {
		w := &a.waiting[i]
		next := w.position.First
		blocks += bits.OnesCount16(w.fresh)
		for j := range w.now {
			if w.fresh&(1<<j) != 0 {
				w.now[j].Loc = index.Loc{Ref: refs[w.position.Frame], Block: next}
				next++
			}
		}
		if err := a.intake.PutSlot(w.volume, w.slot, &w.older, w.own, &w.now); err != nil {
			return err
		}
	}
	a.waiting = a.waiting[:0]
	a.intake.Wrote(int64(blocks), bytes)
	return nil
}

// verify compares the state hash of every volume with the commit's.
func (a *assembly) verify() error {
	var errs []error
	for _, v := range a.order {
		if v.state != v.want {
			errs = append(errs, &MismatchError{Point: a.point, Volume: v.id, Got: v.state, Want: v.want,
				Ranges: v.touched.extents()})
		}
	}
	return errors.Join(errs...)
}

// commit makes the point durable and offers it. It ends the turn t before it waits.
func (a *assembly) commit(t *turn) (*stored, error) {
	p := &index.Point{Point: a.point, Number: a.e.Number, Commit: a.e.Commit.Encode()}
	if a.base != nil {
		p.Base = a.base.Number
	}
	for i := range a.e.Commit.Volumes {
		v := a.volumes[a.e.Commit.Volumes[i].Volume]
		p.Volumes = append(p.Volumes, index.Volume{ID: v.id, Number: v.number, Size: v.size})
	}
	a.builder.Record(index.EncodePoint(p))
	_, batch, err := a.s.store.Append(&a.builder)
	if err == nil {
		a.batches = append(a.batches, batch)
		t.leave()
		err = storepack.SyncAll(a.batches)
	}
	if err != nil {
		return nil, errors.Join(err, a.abort())
	}
	err = a.intake.Commit(p)
	a.end()
	if err = errors.Join(err, a.reader.Close()); err != nil {
		return nil, fmt.Errorf("point %v: %w", a.point, err)
	}
	return &stored{Point: p, commit: a.e.Commit}, nil
}
