package dedup

import (
	"errors"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// FindAt is like Find for a group that was restored to its point number. It looks for leaves[i] at
// the block blocks[i] of each of the group's volumes in that point. It needs no anchors, so it also
// finds single blocks, and works in a store of any size. Where the point's leaves have another
// function than in scheme, it hashes the blocks.
func (l *Finder) FindAt(own ident.GroupID, number uint64, scheme leaf.Scheme, blocks []uint64, leaves []leaf.Leaf) (found []pack.Location, err error) {
	found = make([]pack.Location, len(leaves))
	heads := l.groups.NewestOf([]ident.GroupID{own})
	if len(heads) == 0 || heads[0].Number < number {
		return found, nil
	}

	schemes, err := l.schemesAt(own, number)
	if err != nil {
		return nil, err
	}

	r, err := l.s.Index.NewReader()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()

	for _, v := range heads[0].Volumes {
		var slot index.Slot
		stored, known := schemes[v.ID]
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

			have := &slot[block%index.SlotBlocks]
			equal := have.Leaf == leaves[i]
			if known && !have.IsZero() && stored.Differs(scheme).Contains(int64(block)) {
				data, err := l.s.BlockData(have) // the gateway sends a block that cannot be read
				equal = err == nil && scheme.Of(int64(block), data) == leaves[i]
			}

			if equal {
				found[i] = pack.Location{Volume: v.Number, Number: number, Block: block}
			}
		}
	}

	return found, nil
}

// schemesAt returns the leaf schemes of a point, or nil if the point is gone.
func (l *Finder) schemesAt(group ident.GroupID, number uint64) (map[ident.VolumeID]leaf.Scheme, error) {
	record, err := l.s.Index.Points.Point(group, number)
	if err != nil {
		return nil, store.IgnoreNoPoint(err)
	}

	point, err := store.NewPoint(record)
	if err != nil {
		return nil, err
	}
	return point.Decoded.Schemes(), nil
}
