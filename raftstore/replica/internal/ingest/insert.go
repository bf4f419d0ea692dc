package ingest

import (
	"context"
	"errors"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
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
	journal *journal.Journal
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
	n.encrypter, err = n.s.Opt.Keys.Encrypter(ctx, n.g.ID())
	if err != nil {
		return err
	}

	if err := n.s.AddLeafKey(n.commit.Key()); err != nil {
		return err
	}

	n.g.Exclusive(func() { n.insertion, err = n.s.Index.BeginInsert(n.point, before, next) })
	if err != nil {
		return err
	}

	// The slots of all volumes are found first, so that the progress has its total from the start.
	volumes := make([]*insertedVolume, len(n.point.Volumes))
	var total int64
	for i := range volumes {
		v := &n.point.Volumes[i]
		volumes[i] = &insertedVolume{
			inserter: n,
			volume:   v,
			content:  n.overlay.volumes[v.ID],
			want:     n.commit.Volumes[i].State,
			scheme:   n.commit.Volumes[i].Scheme,
		}
		if err := volumes[i].findSlots(); err != nil {
			return err
		}
		total += int64(volumes[i].slots.GetCardinality()) * index.SlotBytes
	}

	// The frames of an attempt that fails would keep their space until the next compaction.
	var content int64
	for _, v := range volumes {
		content += int64(v.content.stored.GetCardinality()) * leaf.BlockSize
	}
	if err := n.journal.CheckAssemblySpace(content); err != nil {
		return err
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

	// The index must not refer to a record that a crash could lose.
	if err := batch.Sync(); err != nil {
		return err
	}
	if err := n.s.Index.Packs.Register(batch.Pack()); err != nil {
		return err
	}

	n.g.Exclusive(func() { err = n.publish() })
	return err
}

// publish makes the point visible, and finds its poison. The caller holds the group's work lock.
func (n *inserter) publish() error {
	if err := n.insertion.Commit(); err != nil {
		return err
	}
	return n.s.Poisoned.Search(n.g.ID())
}

// insertedVolume is the work of an inserter on one volume.
type insertedVolume struct {
	*inserter
	volume  *index.Volume
	content *overlayVolume
	want    leaf.State
	scheme  leaf.Scheme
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
	reader, err := v.s.Index.NewReader()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, reader.Close()) }()

	v.slots, err = v.insertion.Required(reader, v.volume)
	if err != nil {
		return err
	}

	for it := v.content.stored.Iterator(); it.HasNext(); {
		v.slots.Add(it.Next() / index.SlotBlocks)
	}

	old := v.inBase()
	if old == nil {
		return nil
	}

	// A volume that does not continue from the base inherits no entries, so every slot with content
	// at the base needs one.
	if !v.insertion.Continues(v.volume) {
		all, err := reader.Slots(old.Number, v.overlay.base.Number)
		v.slots.Or(all)
		return err
	}

	return v.addZeroedSlots(reader, old)
}

// addZeroedSlots adds the slots in which the overlay has zeroed a block that has content in old,
// the volume at the base point.
func (v *insertedVolume) addZeroedSlots(reader *index.Reader, old *index.Volume) error {
	var blocks index.Slot
	for zero := v.content.zero.Iterator(); zero.HasNext(); {
		// The index leads to the next slot with an entry, which skips the empty part of a range.
		slot, ok, err := reader.Next(old.Number, zero.PeekNext()/index.SlotBlocks, v.overlay.base.Number, &blocks)
		if err != nil || !ok {
			return err
		}

		for i := range blocks {
			if !blocks[i].IsZero() && v.content.zero.Contains(slot*index.SlotBlocks+uint64(i)) {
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

	remaining := v.slots.ManyIterator()
	slots := make([]uint64, insertSlots)
	for n := remaining.NextMany(slots); n > 0; n = remaining.NextMany(slots) {
		if err := v.visitSlots(ctx, slots[:n], &state, visit); err != nil {
			return err
		}
	}

	if state != v.want {
		return &MismatchError{Point: v.point.Point, Volume: v.volume.ID, Got: state, Want: v.want}
	}
	return nil
}

// visitSlots calls visitSlot for each of the slots, with a reader of the index that lasts only for
// this call.
func (v *insertedVolume) visitSlots(
	ctx context.Context, slots []uint64, state *leaf.State, visit func(*slotContent) error,
) (err error) {
	reader, err := v.s.Index.NewReader()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, reader.Close()) }()

	for _, slot := range slots {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := v.visitSlot(reader, slot, state, visit); err != nil {
			return err
		}
	}
	return nil
}

// visitSlot adds the changes of a slot since the base point to state, and calls visit unless the
// slot has the right entry already.
func (v *insertedVolume) visitSlot(
	reader *index.Reader, slot uint64, state *leaf.State, visit func(*slotContent) error,
) error {
	var base, current index.Slot
	if old := v.inBase(); old != nil {
		if _, err := reader.Lookup(old.Number, slot, v.overlay.base.Number, &base); err != nil {
			return err
		}
	}

	own, err := v.insertion.Current(reader, v.volume, slot, &current)
	if err != nil {
		return err
	}

	// If the previous point lacks this volume number, deleted points may have frames under it that a
	// rebuild would apply. The overlay does not know their blocks, so the whole slot is stored.
	storeAll := !v.insertion.Continues(v.volume)

	content := slotContent{slot: slot, r: reader}
	differs := false
	for i := range base {
		number := slot*index.SlotBlocks + uint64(i)
		block := storepack.Block{Index: uint8(i), Leaf: base[i].Leaf, Class: base[i].Class}

		// A block is stored if the overlay has changed it, or if the index would otherwise give the
		// point other content than the base has.
		if storeAll || v.content.changed(number) || block.Leaf != current[i].Leaf {
			if err := v.readBlock(number, &block); err != nil {
				return err
			}
			content.blocks = append(content.blocks, block)
		}

		if block.Leaf != base[i].Leaf {
			*state = state.Replace(v.volume.ID, number, base[i].Leaf, block.Leaf)
		}
		if block.Leaf != 0 {
			content.nonZero |= 1 << i
		}

		differs = differs || block.Leaf != current[i].Leaf
	}

	if own && !differs {
		return nil
	}
	return visit(&content)
}

// readBlock sets the content, the leaf and the class of block from the overlay.
func (v *insertedVolume) readBlock(number uint64, block *storepack.Block) error {
	off := int64(number) * leaf.BlockSize
	if off >= v.volume.Size || v.content.zero.Contains(number) {
		*block = storepack.Block{Index: block.Index}
		return nil
	}

	data := make([]byte, min(leaf.BlockSize, v.volume.Size-off))
	if err := v.content.ReadAt(data, off); err != nil {
		return err
	}

	block.Leaf = v.scheme.Of(int64(number), data)
	if block.Leaf == 0 {
		*block = storepack.Block{Index: block.Index}
		return nil
	}

	block.Data = data

	// An unchanged block keeps the class that it has at the base.
	if v.content.stored.Contains(number) {
		block.Class = v.content.classOf(number)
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

// add queues the blocks of a slot. It appends a full batch, and writes the entries when enough of
// them have accumulated.
func (v *insertedVolume) add(content *slotContent) error {
	for _, k := range content.blocks {
		_, found := poison.Find(v.volume.ID, k.Data)
		repeated := len(v.poison) > 0 && v.poison[len(v.poison)-1] == k.Leaf
		if found > 0 && !repeated {
			v.poison = append(v.poison, k.Leaf)
		}
	}

	if err := v.noteZeroes(content); err != nil {
		return err
	}

	v.filling.add(&pendingSlot{volume: v.volume.Number, slot: content.slot}, content.blocks)
	if !v.filling.full() {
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

// noteZeroes records for a rebuild which of the slot's blocks are zero again at the next point. No
// frame may say so yet, because the blocks may never have had content under this volume number.
func (v *insertedVolume) noteZeroes(content *slotContent) error {
	var later index.Slot
	number, err := v.insertion.Later(content.r, v.volume, content.slot, &later)
	if err != nil {
		return err
	}

	if zero := content.nonZero &^ later.Mask(); zero != 0 {
		v.zeroes.Start(v.volume.Number, number)
		v.zeroes.AddZeroes(content.slot, zero)
	}
	return nil
}

// appendBatch appends the frames of the batch that is being filled, after the zeroes that make them
// harmless to later points.
func (v *insertedVolume) appendBatch() error {
	if err := v.journal.CheckAssemblySpace(store.BatchBytes); err != nil {
		return err
	}
	if err := v.storeZeroes(); err != nil {
		return err
	}

	filled := v.filling
	filled.builder.Encrypter = v.encrypter
	filled.builder.Bulk = true
	filled.builder.Hurry = false

	filled.store(v.s.PackStore, v.point.Number)
	if filled.err != nil {
		return filled.err
	}
	if filled.refs != nil {
		v.appended = append(v.appended, filled.appended)
	}

	// The entries wait in v.changes, because they may be written only after the frames are synced.
	blocks := filled.blocks
	for i := range filled.slots {
		slot := &filled.slots[i]
		filled.locate(slot)
		change := index.SlotChange{Slot: slot.slot, Blocks: slot.now}
		for _, k := range blocks[:slot.changed] {
			change.Changed |= 1 << k.Index
		}
		blocks = blocks[slot.changed:]
		v.changes = append(v.changes, change)
	}

	v.blocks += int64(filled.fresh)
	v.bytes += filled.storedBytes()
	filled.recycle()
	v.filling = batchPool.Get().(*batch)
	return nil
}

// storeZeroes durably stores the zeroes that noteZeroes has collected.
func (v *insertedVolume) storeZeroes() error {
	if v.zeroes.Empty() {
		return nil
	}

	_, appended, err := v.s.PackStore.Append(&v.zeroes)
	if err != nil {
		return err
	}
	v.appended = append(v.appended, appended)

	if err := appended.Sync(); err != nil {
		return err
	}
	return v.s.Index.Packs.Register(appended.Pack())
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

	// No entry refers to a pack that has only zeroes, so every pack is registered. All batches are
	// released, even after an error.
	for _, b := range v.appended {
		registerErr := v.s.Index.Packs.Register(b.Pack())
		err = errors.Join(err, registerErr)
		b.Release()
	}

	v.appended = nil
	v.changes = nil
	v.blocks = 0
	v.bytes = 0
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
