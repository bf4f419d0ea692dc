package store

import (
	"context"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
)

// Leaves sets out[i] to the leaf that block first+i has in the given scheme. Where the View has
// another scheme, it hashes the content, and returns the errors of ReadAt.
func (w *View) Leaves(ctx context.Context, scheme leaf.Scheme, first uint64, out []leaf.Leaf) error {
	rest := out
	err := w.EachSlot(first, uint64(len(out)), func(blocks []index.Block) {
		for i := range blocks {
			rest[i] = blocks[i].Leaf
		}
		rest = rest[len(blocks):]
	})
	if err != nil {
		return err
	}

	buf := slotBuffers.Get().(*[index.SlotBytes]byte)
	defer slotBuffers.Put(buf)

	differs := scheme.Differs(w.scheme)
	end := min(int64(first)+int64(len(out)), differs.To)
	for block := max(int64(first), differs.From); block < end; {
		count := min(end-block, index.SlotBlocks-block%index.SlotBlocks)
		leaves := out[block-int64(first):][:count]
		if hasContent(leaves) {
			content := buf[:count*leaf.BlockSize]
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := w.ReadAt(content, block*leaf.BlockSize); err != nil {
				return err
			}
			scheme.Append(leaves[:0], block, content)
		}
		block += count
	}

	return nil
}

func hasContent(leaves []leaf.Leaf) bool {
	for _, l := range leaves {
		if l != 0 {
			return true
		}
	}
	return false
}

// ReadIntact fills p with whole blocks of one slot, starting at first. Blocks of which the node has
// no good copy read as zeroes, so the caller must verify the content.
func (w *View) ReadIntact(p []byte, first uint64) error {
	err := w.ReadAt(p, int64(first)*leaf.BlockSize)
	if !IsDamage(err) {
		return err
	}

	content, _, err := w.Salvage(first, len(p)/leaf.BlockSize)
	copy(p, content)
	return err
}
