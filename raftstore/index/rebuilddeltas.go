package index

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// BasePoint is the point number in the address of a block that is named only as a base. No point
// has that number.
const BasePoint = 0

// recordDeltas records each delta of a slot as a change of its own, because each needs its own
// base. at is the location of the first one.
func (r *rebuild) recordDeltas(h *storepack.Head, c storepack.SlotChange, at Loc, from origin) error {
	if err := r.d.AllowDeltas(); err != nil {
		return err
	}
	for m := c.Data; m != 0; m &= m - 1 {
		from.baseLeaf = h.Deltas[at.Block].Base
		if err := r.recordChange(h.Volume, c.Slot, h.Point, from, at, m&-m, 0, h.Blocks[at.Block:][:1]); err != nil {
			return err
		}
		at.Block++
	}
	return nil
}

// baseKey identifies a whole version of a block within a slot.
type baseKey struct {
	index int
	leaf  leaf.Leaf
}

type foundBase struct {
	at         Loc
	unreadable bool
}

// resolveBases gives the deltas among a slot's changes, which are ordered by point, their bases.
// Only earlier points count, because a later one could forge the leaf. It removes the deltas
// without a base, as deleted points leave them.
func resolveBases(changes []change) []change {
	if !slices.ContainsFunc(changes, func(c change) bool { return c.baseLeaf != 0 }) {
		return changes
	}

	bases := map[baseKey]foundBase{}
	offered := 0
	for i := range changes {
		c := &changes[i]
		for ; changes[offered].number < c.number; offered++ {
			changes[offered].offerBases(bases)
		}
		if c.baseLeaf != 0 {
			base := bases[baseKey{bits.TrailingZeros16(c.data), c.baseLeaf}]
			c.base = base.at
			c.unreadable = c.unreadable || base.unreadable
		}
	}

	return slices.DeleteFunc(changes, func(c change) bool { return c.baseLeaf != 0 && c.base == Loc{} })
}

// offerBases adds the whole, local blocks of c to bases. An unreadable block does not replace
// another copy.
func (c *change) offerBases(bases map[baseKey]foundBase) {
	if c.baseLeaf != 0 || storepack.IsShared(c.ref.Pack) {
		return
	}

	at, heads := Loc{Ref: c.ref, Block: c.first}, c.heads
	for m := c.data; m != 0; m &= m - 1 {
		key := baseKey{bits.TrailingZeros16(m), leaf.Leaf(binary.LittleEndian.Uint64(heads[1:]))}
		if _, known := bases[key]; !known || !c.unreadable {
			bases[key] = foundBase{at, c.unreadable}
		}
		at.Block++
		heads = heads[9:]
	}
}
