package index

import "github.com/weirstor/weir/raftstore/packs/storepack"

// rank orders the changes that one point makes to a slot. A change of a higher rank replaces one of a lower rank.
type rank uint8

const (
	// A reference to a damaged frame yields to a repaired copy. Without one, it keeps the rest of its point readable.
	rankDamaged rank = iota
	rankFrame
	// A reference always has the block's final content at its point, but its pack may be older than a frame that the point has
	// written and then replaced.
	rankReference
)

// references reads the reference file of a pack, which has size bytes. intact holds the pack's readable frames.
func (r *rebuild) references(store *storepack.Store, no uint32, size int64, intact map[storepack.Ref]bool) error {
	if err := r.d.AllowReferences(); err != nil {
		return err
	}
	file, err := store.ReadReferences(no, size)
	if err != nil {
		return err
	}
	if file.Damage != nil {
		r.out.Damaged = append(r.out.Damaged, file.Damage)
	}
	state := PackState{ReferencesEnd: file.End}
	for _, ref := range file.References {
		order := rankDamaged
		if intact[ref.Ref] {
			order = rankReference
		}
		state.SavedBytes += int64(ref.Bytes)
		r.blocks[no] += int64(len(ref.Positions))
		r.highest = max(r.highest, ref.Head.Volume)
		for _, run := range ref.Runs() {
			err := r.recordChange(ref.Head.Volume, run.Slot, ref.Head.Point, order, Loc{Ref: ref.Ref, Block: run.First}, run.Data, 0, run.Blocks)
			if err != nil {
				return err
			}
		}
	}
	return r.put(packStateKey(no), state.encode())
}
