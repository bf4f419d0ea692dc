package scrub

import (
	"context"
	"iter"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Rescue implements disk.RescueFunc. It checks the stored copy of every overwritten block.
func (s *Scrubber) Rescue(ctx context.Context, o disk.Overwritten) (needed ranges.Set, err error) {
	k := &pass{s: s.s, groups: s.groups, ctx: ctx, offered: true, unusable: map[uint32]error{}}
	if err := s.checkOverwritten(ctx, o, k.unusable); err != nil {
		return nil, err
	}

	damaged := s.s.DamagedPacks.All()
	for no := range k.unusable {
		damaged[no] = true
	}

	if len(damaged) == 0 {
		return nil, nil
	}

	b, err := k.newBatch(o.Group, o.Volume)
	if err != nil {
		return nil, err
	}

	affected := func(b *index.Block) bool { return damaged[b.Loc.Pack] || damaged[b.Base.Pack] }
	for first, count := range slotParts(o.Blocks) {
		content := make([]byte, count*leaf.BlockSize)
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := o.ReadAt(content, int64(first)*leaf.BlockSize); err != nil {
			return nil, err
		}
		if err := k.collect(b, first/index.SlotBlocks, int(first%index.SlotBlocks), content, affected); err != nil {
			return nil, err
		}
		if b.full() {
			needed = ranges.Union(needed, k.storeRescued(b))
		}
	}

	return ranges.Union(needed, b.unproven, k.storeRescued(b)), nil
}

// storeRescued stores the fixes of b, and leaves it empty. It returns their blocks if it could not
// store them.
func (k *pass) storeRescued(b *fixBatch) (blocks []target.Range) {
	for slot, fixes := range b.slots {
		for _, f := range fixes {
			blocks = append(blocks, f.blockRange(slot))
		}
	}

	if len(blocks) == 0 {
		return nil
	}

	n, err := k.commit(b)
	if err != nil {
		k.s.Opt.Logger.Error("replica: damaged blocks cannot be stored again, and are saved with their standby disk", "group", b.group, "err", err)
		return blocks
	}

	k.s.Opt.Logger.Warn("replica: damaged or unreachable blocks were stored again from a standby disk before it was updated", "group", b.group, "bytes", n)
	return nil
}

// slotParts yields the first block and the length of each run of blocks, split at the boundaries of
// slots.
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
