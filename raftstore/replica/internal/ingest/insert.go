package ingest

import (
	"cmp"
	"context"
	"errors"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
)

// An inserter syncs its frames and takes the group's work lock once for this many slots, or this
// much content.
const (
	insertSlots = 2048
	insertBytes = 16 * store.BatchBytes
)

// inserter stores the content of an overlay as a point between two stored ones. It is not safe for
// concurrent use.
//
// It stores every block that the overlay has changed, even one that has its earlier content again.
// A rebuild of the index applies the frames of deleted points too, as far as they still exist, and
// the point's own frames must override those.
type inserter struct {
	s       *store.Store
	g       *group.Group
	overlay *overlay
	commit  *chain.Commit
	point   *index.Point
	report  func(done, total int64) // in bytes

	insertion *index.Insertion
	encrypter *keys.Encrypter
}

// run inserts the point between before, which is the overlay's base, and next. After an error, the
// point may be in the index as being forgotten.
func (n *inserter) run(ctx context.Context, before, next *index.Point) (err error) {
	if n.encrypter, err = n.s.Opt.Keys.Encrypter(ctx, n.g.ID()); err != nil {
		return err
	}

	n.g.Exclusive(func() { n.insertion, err = n.s.Index.BeginInsert(n.point, before, next) })
	if err != nil {
		return err
	}

	volumes := make([]*insertedVolume, len(n.point.Volumes))
	var total int64
	for i := range volumes {
		v := &n.point.Volumes[i]
		volumes[i] = &insertedVolume{
			inserter: n,
			volume:   v,
			content:  n.overlay.volumes[v.ID],
			want:     n.commit.Volumes[i].State,
		}
		if err := volumes[i].findSlots(); err != nil {
			return err
		}
		total += int64(volumes[i].slots.GetCardinality()) * index.SlotBytes
	}

	// Frames with wrong content would mislead a rebuild of the later points too, so nothing is
	// stored before all volumes are verified.
	for _, v := range volumes {
		if err := v.walk(ctx, func(*slotContent) error { return nil }); err != nil {
			return err
		}
	}

	var done int64
	for _, v := range volumes {
		err := v.store(ctx, func() {
			done += index.SlotBytes
			n.report(done, total)
		})
		if err != nil {
			return err
		}
	}

	return n.finish()
}

// finish stores the point's record, and makes the point visible.
func (n *inserter) finish() (err error) {
	// At a start, a pack that the index does not know must not hold both content and the record of
	// an earlier point.
	if err := n.s.Index.Sync(); err != nil {
		return err
	}

	record := storepack.Builder{Encrypter: n.encrypter}
	record.Record(index.EncodePoint(n.point))
	_, batch, err := n.s.PackStore.Append(&record)
	if err != nil {
		return err
	}
	defer batch.Release()

	if err := cmp.Or(batch.Sync(), n.s.Index.Packs.Register(batch.Pack())); err != nil {
		return err
	}

	n.g.Exclusive(func() {
		if err = n.insertion.Commit(); err == nil {
			err = n.s.Poisoned.Search(n.g.ID())
		}
	})

	return err
}

// insertedVolume is the work of an inserter on one volume.
type insertedVolume struct {
	*inserter
	volume  *index.Volume
	content *overlayVolume
	want    leaf.State
	slots   *roaring64.Bitmap // those that may need an entry

	filling  *batch
	zeroes   storepack.Builder // see noteZeroes
	appended []storepack.Batch
	changes  []index.SlotChange // of the appended batches
	blocks   int64              // with content, in changes
	bytes    int64              // of their frames
	poison   []leaf.Leaf
}

// inBase returns the volume at the overlay's base point, or nil.
func (v *insertedVolume) inBase() *index.Volume {
	if v.overlay.base == nil {
		return nil
	}
	return v.overlay.base.Find(v.volume.ID)
}

// findSlots sets v.slots. Of a zeroed range, it includes only the slots that had content, so that a
// large discard is cheap.
func (v *insertedVolume) findSlots() (err error) {
	r, err := v.s.Index.NewReader()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()

	if v.slots, err = v.insertion.Required(r, v.volume); err != nil {
		return err
	}

	for it := v.content.stored.Iterator(); it.HasNext(); {
		v.slots.Add(it.Next() / index.SlotBlocks)
	}

	old := v.inBase()
	if old == nil {
		return nil
	}

	if !v.insertion.Continues(v.volume) {
		all, err := r.Slots(old.Number, v.overlay.base.Number)
		v.slots.Or(all)
		return err
	}

	var s index.Slot
	for zero := v.content.zero.Iterator(); zero.HasNext(); {
		slot, ok, err := r.Next(old.Number, zero.PeekNext()/index.SlotBlocks, v.overlay.base.Number, &s)
		if err != nil || !ok {
			return err
		}
		for i := range s {
			if !s[i].IsZero() && v.content.zero.Contains(slot*index.SlotBlocks+uint64(i)) {
				v.slots.Add(slot)
			}
		}
		zero.AdvanceIfNeeded((slot + 1) * index.SlotBlocks)
	}

	return nil
}

// slotContent is a slot that needs an entry at the inserted point.
type slotContent struct {
	slot    uint64
	r       *index.Reader
	nonZero uint16            // mask of the blocks that have content
	blocks  []storepack.Block // those that must be stored; the visitor may keep them
}

// walk calls visit for each slot that needs an entry. It returns a *MismatchError if the volume
// does not have its state hash.
func (v *insertedVolume) walk(ctx context.Context, visit func(*slotContent) error) error {
	var state leaf.State
	if v.inBase() != nil {
		state = v.overlay.base.State(v.volume.ID).State
	}

	it, some := v.slots.ManyIterator(), make([]uint64, insertSlots)
	for n := it.NextMany(some); n > 0; n = it.NextMany(some) {
		r, err := v.s.Index.NewReader()
		if err != nil {
			return err
		}
		for i := 0; i < n && err == nil; i++ {
			err = cmp.Or(ctx.Err(), v.visitSlot(r, some[i], &state, visit))
		}
		if err := errors.Join(err, r.Close()); err != nil {
			return err
		}
	}

	if state != v.want {
		return &MismatchError{Point: v.point.Point, Volume: v.volume.ID, Got: state, Want: v.want}
	}
	return nil
}

// visitSlot adds the changes of a slot since the base point to state, and calls visit unless the
// slot has the right entry already.
func (v *insertedVolume) visitSlot(r *index.Reader, slot uint64, state *leaf.State, visit func(*slotContent) error) error {
	var base, current index.Slot
	if old := v.inBase(); old != nil {
		if _, err := r.Lookup(old.Number, slot, v.overlay.base.Number, &base); err != nil {
			return err
		}
	}

	own, err := v.insertion.Current(r, v.volume, slot, &current)
	if err != nil {
		return err
	}

	c := slotContent{slot: slot, r: r}
	differs := false
	for i := range base {
		block := slot*index.SlotBlocks + uint64(i)
		k := storepack.Block{Index: uint8(i), Leaf: base[i].Leaf, Class: base[i].Class}
		if v.content.changed(block) || k.Leaf != current[i].Leaf {
			if err := v.readBlock(block, &k); err != nil {
				return err
			}
			c.blocks = append(c.blocks, k)
		}

		if k.Leaf != base[i].Leaf {
			*state = state.Replace(v.volume.ID, block, base[i].Leaf, k.Leaf)
		}
		if k.Leaf != 0 {
			c.nonZero |= 1 << i
		}

		differs = differs || k.Leaf != current[i].Leaf
	}

	if own && !differs {
		return nil
	}
	return visit(&c)
}

// readBlock sets the content, the leaf and the class of k from the overlay.
func (v *insertedVolume) readBlock(block uint64, k *storepack.Block) error {
	off := int64(block) * leaf.BlockSize
	if off >= v.volume.Size || v.content.zero.Contains(block) {
		*k = storepack.Block{Index: k.Index}
		return nil
	}

	data := make([]byte, min(leaf.BlockSize, v.volume.Size-off))
	if err := v.content.ReadAt(data, off); err != nil {
		return err
	}

	k.Leaf = leaf.Of(data)
	if k.Leaf == 0 {
		*k = storepack.Block{Index: k.Index}
		return nil
	}

	k.Data = data
	if v.content.stored.Contains(block) {
		k.Class = v.content.classOf(block)
	}
	return nil
}

// store writes the frames and the entries of the volume. It calls progress for each slot that it
// stores.
func (v *insertedVolume) store(ctx context.Context, progress func()) error {
	v.filling = batchPool.Get().(*batch)
	defer v.release()

	err := v.walk(ctx, func(c *slotContent) error {
		progress()
		return v.add(c)
	})
	if err != nil {
		return err
	}
	if err := v.appendBatch(); err != nil {
		return err
	}
	if err := v.putEntries(); err != nil || len(v.poison) == 0 {
		return err
	}
	return v.s.Poisoned.Add(v.volume.ID, v.poison)
}

func (v *insertedVolume) add(c *slotContent) error {
	for _, k := range c.blocks {
		if _, n := poison.Find(v.volume.ID, k.Data); n > 0 && (len(v.poison) == 0 || v.poison[len(v.poison)-1] != k.Leaf) {
			v.poison = append(v.poison, k.Leaf)
		}
	}

	if err := v.noteZeroes(c); err != nil {
		return err
	}
	if v.filling.add(&pendingSlot{volume: v.volume.Number, slot: c.slot}, c.blocks); !v.filling.full() {
		return nil
	}
	if err := v.appendBatch(); err != nil {
		return err
	}
	if len(v.changes) < insertSlots && v.blocks*leaf.BlockSize < insertBytes {
		return nil
	}
	return v.putEntries()
}

// noteZeroes records for a rebuild which of the slot's blocks are zero again at the next point. If
// the volume does not continue from the previous point, it may have started empty after the
// inserted one, and then no frame says so.
func (v *insertedVolume) noteZeroes(c *slotContent) error {
	if v.insertion.Continues(v.volume) {
		return nil
	}
	var later index.Slot
	number, err := v.insertion.Later(c.r, v.volume, c.slot, &later)
	if zero := c.nonZero &^ later.Mask(); err == nil && zero != 0 {
		v.zeroes.Start(v.volume.Number, number)
		v.zeroes.AddZeroes(c.slot, zero)
	}
	return err
}

// appendBatch appends the frames of the batch that is being filled, after the zeroes that make them
// harmless to later points.
func (v *insertedVolume) appendBatch() error {
	if !v.zeroes.Empty() {
		_, appended, err := v.s.PackStore.Append(&v.zeroes)
		if err != nil {
			return err
		}
		v.appended = append(v.appended, appended)
		if err := cmp.Or(appended.Sync(), v.s.Index.Packs.Register(appended.Pack())); err != nil {
			return err
		}
	}

	p := v.filling
	p.builder.Encrypter = v.encrypter
	p.builder.Bulk = true
	p.builder.Hurry = false

	if p.store(v.s.PackStore, v.point.Number); p.err != nil {
		return p.err
	}
	if p.refs != nil {
		v.appended = append(v.appended, p.appended)
	}

	blocks := p.blocks
	for i := range p.slots {
		w := &p.slots[i]
		p.locate(w)
		change := index.SlotChange{Slot: w.slot, Blocks: w.now}
		for _, k := range blocks[:w.changed] {
			change.Changed |= 1 << k.Index
		}
		blocks = blocks[w.changed:]
		v.changes = append(v.changes, change)
	}

	v.blocks += int64(p.fresh)
	v.bytes += p.storedBytes()
	p.recycle()
	v.filling = batchPool.Get().(*batch)
	return nil
}

// putEntries makes the appended frames durable, and writes their entries.
func (v *insertedVolume) putEntries() (err error) {
	if err := storepack.SyncAll(v.appended); err != nil {
		return err
	}

	v.g.Exclusive(func() { err = v.insertion.Put(v.volume, v.changes, v.blocks, v.bytes) })
	if err != nil {
		return err
	}

	v.s.Written.Add(v.bytes)
	for _, b := range v.appended {
		err = errors.Join(err, v.s.Index.Packs.Register(b.Pack())) // it may have only zeroes
		b.Release()
	}

	v.appended, v.changes = nil, nil
	v.blocks, v.bytes = 0, 0
	return err
}

// release gives up the frames that have no entries.
func (v *insertedVolume) release() {
	v.filling.recycle()
	for _, b := range v.appended {
		v.s.Index.Packs.PutDead(b.Pack())
		b.Release()
	}
}
