package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// indexRetry is the delay before an object that could not be indexed is tried again.
const indexRetry = 2 * time.Second

// indexBatch is the number of slots that are updated while the group's work lock is held once.
const indexBatch = 1024

// Indexer redirects index entries from local store packs to the objects that the cluster has agreed
// on. It then triggers compaction and deletion of those packs. It writes entries with the work lock
// of their group held.
type Indexer struct {
	s       *store.Store
	objects *Objects
	groups  *group.Table
	compact func() // wakes the compactor
	deleter PackDeleter
}

// NewIndexer returns an Indexer. It calls compact after it has moved blocks out of local packs.
func NewIndexer(h *Objects, groups *group.Table, deleter PackDeleter, compact func()) *Indexer {
	return &Indexer{s: h.s, objects: h, groups: groups, deleter: deleter, compact: compact}
}

// Run indexes objects until the store is closed.
func (x *Indexer) Run() {
	x.s.LowerPriority()
	timer := time.NewTimer(indexRetry)
	defer timer.Stop()

	for {
		select {
		case <-x.s.Ctx.Done():
			return
		case <-x.objects.wake:
		case <-timer.C:
		}

		err := x.round(x.s.Ctx)
		if x.s.Ctx.Err() != nil {
			return
		}

		x.objects.setError("reading catalogues of the bucket", err)
		timer.Reset(indexRetry)
	}
}

// round indexes every object whose points this node has ingested. A damaged catalogue does not hold
// up the other objects.
func (x *Indexer) round(ctx context.Context) error {
	todo := x.objects.Unindexed()
	did := false
	var failed error
	for _, no := range todo {
		o, err := x.objects.Find(no)
		if err != nil || o.Condemned {
			continue
		}

		g, ready := x.groups.IngestedUpTo(o.Group, o.Newest)
		if !ready {
			continue
		}

		if err := x.index(ctx, g, o); err != nil {
			if failed = err; errors.Is(err, storepack.ErrUnreachable) {
				break
			}
			continue
		}

		did = true
	}

	if !did {
		return failed
	}

	x.compact()
	deleteErr := x.deleter.DeleteDead()
	return errors.Join(failed, deleteErr)
}

// candidate is a block in an object that an index entry could refer to.
type candidate struct {
	object uint32 // the object that lists the block; with a reference, loc may be in an older one
	point  uint64
	block  storepack.BlockHead
	loc    index.Loc
}

// candidates are an object's blocks for one slot, by position in the slot and then newest first.
type candidates [index.SlotBlocks][]candidate

type slotOf struct {
	volume ident.VolumeID
	slot   uint64
}

// candidatesOf returns the blocks that an object lists, as far as their content is in pinned
// objects.
func candidatesOf(o BucketObject, c *storepack.Catalogue, pinned map[uint32]bool) map[slotOf]*candidates {
	out := map[slotOf]*candidates{}
	for _, r := range c.Contents(o.Pack) {
		if !pinned[r.Ref.Pack] {
			continue
		}

		f, next := &r.Head, 0
		for _, change := range f.Slots {
			at := slotOf{c.Volumes[f.Volume], change.Slot}
			if change.Data != 0 && out[at] == nil {
				out[at] = &candidates{}
			}

			for m := change.Data; m != 0; m &= m - 1 {
				i := bits.TrailingZeros16(m)
				out[at][i] = append(out[at][i], candidate{
					object: o.Pack,
					point:  f.Point,
					block:  f.Blocks[next],
					loc:    index.Loc{Ref: r.Ref, Block: r.Positions[next]},
				})
				next++
			}
		}
	}

	for _, slot := range out {
		for i := range slot {
			slices.SortStableFunc(slot[i], func(a, b candidate) int { return int(int64(b.point) - int64(a.point)) })
		}
	}

	return out
}

// index redirects the group's entries to the object wherever the object contains the same block.
func (x *Indexer) index(ctx context.Context, g *group.Group, o BucketObject) error {
	c, err := x.objects.catalogue(ctx, o)
	if store.IsDamage(err) { // no entry is moved to a damaged object, but those that a rebuild has written may still read parts of it
		x.s.DamagedPacks.Note(o.Pack, err)
		if second, err := catalogueCopy(ctx, x.objects, o); err == nil {
			return x.finish(o, second.Nonce)
		}
	}

	if err != nil {
		return err
	}
	if !x.objects.Pin(o.Pack) {
		return nil // condemned meanwhile
	}
	defer x.objects.unpin(o.Pack)

	// A block whose reference cannot be followed stays in its local pack, and this node uploads it.
	pinned := map[uint32]bool{o.Pack: true}
	for _, r := range c.References {
		if no := r.Ref.Pack; no != 0 && !pinned[no] {
			if _, ok := x.objects.pinLive(o.Group, no); ok {
				pinned[no] = true
				defer x.objects.unpin(no)
			}
		}
	}

	if len(c.References) > 0 {
		if err := x.s.Index.AllowReferences(); err != nil {
			return err
		}
	}

	if err := x.relocate(ctx, g, candidatesOf(o, c, pinned)); err != nil {
		return fmt.Errorf("object %d of the bucket: %w", o.Pack&^storepack.Shared, err)
	}
	if err := x.account(o, c, pinned); err != nil {
		return err
	}
	return x.finish(o, c.Nonce)
}

func (x *Indexer) finish(o BucketObject, nonce storepack.Nonce) error {
	if err := x.s.Index.Objects.PutIndexed(o.Pack, nonce); err != nil {
		return err
	}
	x.objects.noteIndexed(o, nonce)
	return nil
}

// account records the hints to an object, and the space that its references to the pinned objects
// have saved.
func (x *Indexer) account(o BucketObject, c *storepack.Catalogue, pinned map[uint32]bool) error {
	var leaves []leaf.Leaf
	for _, f := range c.Frames {
		for _, k := range f.Blocks {
			leaves = append(leaves, k.Leaf)
		}
	}

	err := x.objects.hints(o.Group).Add(o.Pack, leaves)
	saved := map[uint32]int64{}
	for _, r := range c.References {
		saved[cmp.Or(r.Ref.Pack, o.Pack)] += int64(r.Bytes)
	}

	for no, bytes := range saved {
		if pinned[no] && err == nil {
			err = x.s.Index.Packs.UpdateState(no, func(s *index.PackState) { s.SavedBytes += bytes })
		}
	}

	return err
}

// relocate updates the entries in batches, holding the group's work lock for each batch.
func (x *Indexer) relocate(ctx context.Context, g *group.Group, all map[slotOf]*candidates) error {
	slots := slices.Collect(maps.Keys(all))
	for len(slots) > 0 {
		if err := ctx.Err(); err != nil {
			return err
		}
		n := min(len(slots), indexBatch)
		var err error
		g.Exclusive(func() { err = x.relocateSome(g, slots[:n], all) })
		if err != nil {
			return err
		}
		slots = slots[n:]
	}

	return nil
}

func (x *Indexer) relocateSome(g *group.Group, slots []slotOf, all map[slotOf]*candidates) error {
	_, numbers, err := x.s.VolumesOf(g.ID())
	if err != nil {
		return err
	}

	m, err := x.s.Index.NewRelocator()
	if err != nil {
		return err
	}

	locked := x.s.Locked(g.ID())
	for _, at := range slots {
		for _, volume := range numbers[at.volume] {
			if err = relocateSlot(m, volume, at.slot, all[at], locked); err != nil {
				return errors.Join(err, m.Close())
			}
		}
	}

	return errors.Join(m.Commit(), m.Close())
}

func relocateSlot(m *index.Relocator, volume uint32, slot uint64, have *candidates, locked bool) error {
	entries, err := m.Entries(volume, slot)
	if err != nil {
		return err
	}

	to := map[index.Loc]index.Loc{}

	// All entries with one location move together, so the oldest one decides. A later block with a
	// forged leaf then cannot take the place of a block that an earlier point has in the bucket.
	oldest := map[index.Loc]uint64{}
	for k := len(entries) - 1; k >= 0; k-- {
		e := &entries[k]
		for i := range e.Slot {
			b := &e.Slot[i]
			if b.IsZero() || to[b.Loc] != (index.Loc{}) {
				continue
			}
			oldest[b.Loc] = cmp.Or(oldest[b.Loc], e.Number)
			if next, ok := betterLocation(b, oldest[b.Loc], have[i], locked); ok {
				to[b.Loc] = next
			}
		}
	}

	if len(to) == 0 {
		return nil
	}
	return m.Relocate(volume, slot, to)
}

// betterLocation returns the location in an object that an entry should use for block b. It prefers
// the copy from the newest point up to the entry's number. If the block is only stored locally, a
// copy from any point will do, unless the group is locked: a later point may have other content
// with a forged leaf. Of two objects, the one that was agreed on later wins.
func betterLocation(b *index.Block, number uint64, have []candidate, locked bool) (index.Loc, bool) {
	var fallback index.Loc
	for _, o := range have {
		if o.block.Leaf != b.Leaf || storepack.IsShared(b.Loc.Pack) && b.Loc.Pack >= o.object {
			continue
		}
		if o.point <= number {
			return o.loc, true
		}
		fallback = o.loc
	}
	return fallback, fallback != (index.Loc{}) && !storepack.IsShared(b.Loc.Pack) && !locked
}
