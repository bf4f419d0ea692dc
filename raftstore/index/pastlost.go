package index

import (
	"encoding/binary"
	"io"

	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// encodedSlotMax is a bound on the size of an encoded Slot.
const encodedSlotMax = 1 << 10

// extractLost moves the lost blocks of an entry to the manifest's list of them. No catalogue has
// their leaves.
func (p *pastWriter) extractLost(volume uint32, slot, number uint64, s *Slot) {
	var lost Slot
	for i := range s {
		if k := &s[i]; !k.IsZero() && !storepack.IsShared(k.Loc.Pack) && p.isLost(k) {
			lost[i], *k = Block{Leaf: k.Leaf, Class: k.Class, Loc: Loc{Block: uint8(i)}}, Block{}
		}
	}

	if lost.Mask() == 0 {
		return
	}

	encoded := appendSlot(nil, &lost)
	for _, v := range []uint64{uint64(volume), slot, number, uint64(len(encoded))} {
		p.lost = binary.AppendUvarint(p.lost, v)
	}

	p.lost = append(p.lost, encoded...)
}

// lostBlocks calls f with the lost blocks of each entry that has any. It must be called after
// entries.
func (p *pastReader) lostBlocks(f func(volume uint32, slot, number uint64, blocks *Slot) error) error {
	rest, err := io.ReadAll(p.in)
	for d := (fields{b: rest}); len(d.b) > 0 && err == nil; {
		var blocks Slot
		volume, slot, number, encoded := uint32(d.below(1<<32)), d.uvarint(), d.uvarint(), d.bytes(int(d.below(encodedSlotMax)))
		err = d.err
		if err == nil {
			err = decodeSlot(encoded, &blocks)
		}
		if err == nil {
			err = f(volume, slot, number, &blocks)
		}
	}
	return err
}
