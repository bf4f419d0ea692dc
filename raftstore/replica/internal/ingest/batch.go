package ingest

import (
	"math/bits"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// slotsPerBatch limits the slots of a batch, because slots take memory even without content.
const slotsPerBatch = 256

// batch is a set of changed slots with about store.BatchBytes of content, which are compressed and
// appended together. The batches of a pointBuilder have no slot in common, and are stored in
// parallel.
type batch struct {
	slots   []pendingSlot
	blocks  []storepack.Block // of all slots, in order; the pointBuilder owns their content
	fresh   int               // number of blocks that have content
	builder storepack.Builder

	refs     []storepack.Ref // nil if nothing was appended
	appended storepack.Batch
	err      error
}

// pendingSlot is a changed slot that waits for the location of its frame.
type pendingSlot struct {
	volume   uint32
	slot     uint64
	older    index.Slot // the slot at the previous point
	own      *index.Slot
	now      index.Slot // the new entry; its changed blocks have no location yet
	changed  int        // number of this slot's blocks in batch.blocks
	fresh    uint16     // bit mask of the changed blocks that have content
	position storepack.Position
}

var batchPool = sync.Pool{New: func() any { return new(batch) }}

func (p *batch) full() bool {
	return p.fresh*leaf.BlockSize >= store.BatchBytes || len(p.slots) >= slotsPerBatch
}

// add adds a slot with its changed blocks. The slots of a volume must be added in ascending order.
func (p *batch) add(w *pendingSlot, changed []storepack.Block) {
	for _, k := range changed {
		w.now[k.Index] = index.Block{Leaf: k.Leaf, Class: k.Class}
		if k.Data != nil {
			w.fresh |= 1 << k.Index
			p.fresh++
		}
	}
	w.changed = len(changed)
	p.slots, p.blocks = append(p.slots, *w), append(p.blocks, changed...)
}

// store builds the frames for the point with the given number, and appends them to a store pack.
func (p *batch) store(to *storepack.Store, number uint64) {
	rest := p.blocks
	for i := range p.slots {
		w := &p.slots[i]
		if i == 0 || w.volume != p.slots[i-1].volume {
			p.builder.Start(w.volume, number)
		}
		if w.changed > 0 {
			w.position, rest = p.builder.Add(w.slot, rest[:w.changed]), rest[w.changed:]
		}
	}

	if !p.builder.Empty() {
		p.refs, p.appended, p.err = to.Append(&p.builder)
	}
}

// putEntries writes the index entries of a stored batch, and returns the size of its frames.
func (p *batch) putEntries(intake *index.PointWriter) (bytes int64, err error) {
	for i := range p.slots {
		w := &p.slots[i]
		p.locate(w)
		if err := intake.PutSlot(w.volume, w.slot, &w.older, w.own, &w.now); err != nil {
			return 0, err
		}
	}
	bytes = p.storedBytes()
	intake.RecordWritten(int64(p.fresh), bytes)
	return bytes, nil
}

// locate gives the changed blocks of a slot their locations in the stored batch.
func (p *batch) locate(w *pendingSlot) {
	next := w.position.First
	for m := w.fresh; m != 0; m &= m - 1 {
		w.now[bits.TrailingZeros16(m)].Loc = index.Loc{Ref: p.refs[w.position.Frame], Block: next}
		next++
	}
}

// storedBytes returns the size of the frames of a stored batch.
func (p *batch) storedBytes() (bytes int64) {
	for _, r := range p.refs {
		bytes += int64(r.Len)
	}
	return bytes
}

// recycle returns p to the pool.
func (p *batch) recycle() {
	clear(p.blocks)
	p.builder.Reset()
	*p = batch{slots: p.slots[:0], blocks: p.blocks[:0], builder: p.builder}
	batchPool.Put(p)
}
