package dedup

import (
	"errors"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/pack"
)

// FindAt is like Find for a group that was restored to its point number. It looks for leaves[i] at
// the block blocks[i] of each of the group's volumes in that point. It needs no anchors, so it also
// finds single blocks, and works in a store of any size.
func (l *Finder) FindAt(own ident.GroupID, number uint64, blocks []uint64, leaves []leaf.Leaf) (found []pack.Location, err error) {
	found = make([]pack.Location, len(leaves))
	heads := l.groups.NewestOf([]ident.GroupID{own})
	if len(heads) == 0 || heads[0].Number < number {
		return found, nil
	}

	r, err := l.s.Index.NewReader()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()

	for _, v := range heads[0].Volumes {
		var slot index.Slot
		loaded := ^uint64(0)
		for i, block := range blocks {
			if leaves[i] == 0 || !found[i].IsZero() {
				continue
			}

			if block/index.SlotBlocks != loaded {
				loaded = block / index.SlotBlocks
				if _, err := r.Lookup(v.Number, loaded, number, &slot); err != nil {
					return nil, err
				}
			}

			if slot[block%index.SlotBlocks].Leaf == leaves[i] {
				found[i] = pack.Location{Volume: v.Number, Number: number, Block: block}
			}
		}
	}

	return found, nil
}
