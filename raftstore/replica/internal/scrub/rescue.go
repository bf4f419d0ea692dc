package scrub

import (
	"cmp"
	"context"
	"iter"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Limits on the frames that a node reads only because a standby disk is about to lose its copy of them. Reading all of them would
// add a random read to every scattered write.
const (
	checksPerSecond = 32
	checksBurst     = 256
)

// Rescue implements disk.RescueFunc. It covers the packs that are known to be damaged, and looks for further damage within a budget.
func (s *Scrubber) Rescue(ctx context.Context, o disk.Overwritten) (needed ranges.Set, err error) {
	if err := s.checkOverwritten(o); err != nil {
		return nil, err
	}
	damaged := s.s.DamagedPacks.All()
	if len(damaged) == 0 {
		return nil, nil
	}
	k := &pass{s: s.s, groups: s.groups, ctx: ctx}
	b, err := k.newBatch(o.Group, o.Volume)
	if err != nil {
		return nil, err
	}
	for first, count := range slotParts(o.Blocks) {
		content := make([]byte, count*leaf.BlockSize)
		if err := cmp.Or(ctx.Err(), o.ReadAt(content, int64(first)*leaf.BlockSize)); err != nil {
			return nil, err
		}
		if err := k.collect(b, first/index.SlotBlocks, int(first%index.SlotBlocks), content, func(at index.Loc) bool { return damaged[at.Pack] }); err != nil {
			return nil, err
		}
		if b.full() {
			needed = ranges.Union(needed, k.storeRescued(b))
		}
	}
	return ranges.Union(needed, k.storeRescued(b)), nil
}

// checkOverwritten reads the local frames that hold the overwritten blocks, until the budget is used up.
func (s *Scrubber) checkOverwritten(o disk.Overwritten) error {
	p, err := s.s.Index.Points.Point(o.Group, o.Number)
	if err != nil || p.Find(o.Volume) == nil {
		return store.IgnoreNoPoint(err)
	}
	view, checked := s.s.View(p.Find(o.Volume), p.Number).ForManyCalls(), map[storepack.Ref]bool{}
	var blocks index.Slot
	for first, count := range slotParts(o.Blocks) {
		if err := view.Blocks(first, blocks[:count]); err != nil {
			return err
		}
		for _, b := range blocks[:count] {
			if b.IsZero() || storepack.IsShared(b.Loc.Pack) || checked[b.Loc.Ref] {
				continue
			}
			if !s.checks.Allow() {
				return nil
			}
			checked[b.Loc.Ref] = true
			_, _, err := s.s.PackStore.ReadRaw(b.Loc.Ref)
			s.s.DamagedPacks.Note(b.Loc.Pack, err)
		}
	}
	return nil
}

// storeRescued stores the fixes of b, and leaves it empty. It returns their blocks if it could not or must not store them.
func (k *pass) storeRescued(b *fixBatch) (blocks []target.Range) {
	for slot, fixes := range b.slots {
		for _, f := range fixes {
			blocks = append(blocks, target.Range{Off: int64(slot)*index.SlotBlocks + int64(f.block.Index), Len: 1})
		}
	}
	if len(blocks) == 0 || k.s.Locked(b.group) {
		clear(b.slots)
		b.bytes = 0
		return blocks
	}
	n, err := k.commit(b)
	if err != nil {
		k.s.Opt.Logger.Error("replica: damaged blocks cannot be stored again, and are saved with their standby disk", "group", b.group, "err", err)
		return blocks
	}
	k.s.Opt.Logger.Warn("replica: damaged blocks were repaired from a standby disk before it was updated", "group", b.group, "bytes", n)
	return nil
}

// slotParts yields the first block and the length of each run of blocks, split at the boundaries of slots.
func slotParts(blocks ranges.Set) iter.Seq2[uint64, int] {
	return func(yield func(uint64, int) bool) {
		for _, r := range blocks {
			for first := r.Off; first < r.End(); {
				n := min(r.End()-first, index.SlotBlocks-first%index.SlotBlocks)
				if !yield(uint64(first), int(n)) {
					return
				}
				first += n
			}
		}
	}
}
