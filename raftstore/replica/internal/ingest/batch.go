package ingest

import (
	"math/bits"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// slotsPerBatch bounds the slots of a parcel, which take memory also when they have no content.
const slotsPerBatch = 256

// batch is changed slots that are compressed and appended together, with about batchBytes of content. The parcels of an assembly have
// no slot in common, and are stored side by side.
type batch struct {
	slots   []pendingSlot
	blocks  []storepack.Block // of all slots, in order; the assembly owns their content
	fresh   int               // of them, those with content
	builder storepack.Builder

	refs     []storepack.Ref // nil: nothing was appended
	appended storepack.Batch
	err      error
}

// pendingSlot is a slot that waits for its frame's location.
type pendingSlot struct {
	volume   uint32
	slot     uint64
	older    index.Slot // at the point before
	own      *index.Slot
	now      index.Slot // to be written, its changed blocks without location
	changed  int        // blocks of the parcel
	fresh    uint16     // the changed blocks that have content
	position storepack.Position
}

var batchPool = sync.Pool{New: func() any { return new(batch) }}

func (p *batch) full() bool {
	return p.fresh*leaf.BlockSize >= store.BatchBytes || len(p.slots) >= slotsPerBatch
}

// add adds a slot with its changed blocks. The slots of a volume come in ascending order.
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

// store builds the frames, as of the point with the number, and appends them.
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

// putEntries puts the entries of a parcel that is stored, and returns the size of its frames.
func (p *batch) putEntries(intake *index.Intake) (bytes int64, err error) {
	for i := range p.slots {
		w := &p.slots[i]
		next := w.position.First
		for m := w.fresh; m != 0; m &= m - 1 {
			w.now[bits.TrailingZeros16(m)].Loc = index.Loc{Ref: p.refs[w.position.Frame], Block: next}
			next++
		}
		if err := intake.PutSlot(w.volume, w.slot, &w.older, w.own, &w.now); err != nil {
			return 0, err
		}
	}
	for _, r := range p.refs {
		bytes += int64(r.Len)
	}
	intake.Wrote(int64(p.fresh), bytes)
	return bytes, nil
}

// recycle ends the use of p.
func (p *batch) recycle() {
	clear(p.blocks)
	p.builder.Reset()
	*p = batch{slots: p.slots[:0], blocks: p.blocks[:0], builder: p.builder}
	batchPool.Put(p)
}
