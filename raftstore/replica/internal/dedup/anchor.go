package dedup

import (
	"iter"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

const (
	anchorMask   = 7  // one block in eight is an anchor
	segmentSlots = 16 // slots that are examined around an anchor

	segmentAnchors = segmentSlots * index.SlotBlocks / (anchorMask + 1) // on average, in a full segment
)

// isAnchor reports whether a leaf is one of those that a gateway asks for first.
func isAnchor(l leaf.Leaf) bool { return l != 0 && l&anchorMask == 0 }

// segment is an aligned run of segmentSlots slots.
type segment struct{ volume, position uint32 }

func segmentOf(volume uint32, slot uint64) segment {
	return segment{volume, uint32(slot / segmentSlots)}
}

func (g segment) slots() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		first := uint64(g.position) * segmentSlots
		for slot := first; slot < first+segmentSlots && yield(slot); slot++ {
		}
	}
}

// anchor locates a block by its segment and the number of its point.
type anchor struct {
	segment
	number uint64
}

// anchorTable has the latest known anchor of each leaf.
type anchorTable map[leaf.Leaf]anchor

// add adds the blocks of a slot whose leaves have no bit of mask set.
func (t anchorTable) add(at anchor, s *index.Slot, mask leaf.Leaf) {
	for i := range s {
		if f := s[i].Leaf; f != 0 && f&mask == 0 {
			t[f] = at
		}
	}
}

// volumeNumbers has a point number for each volume number.
type volumeNumbers map[uint32]uint64

// newestNumbers returns the volumes of heads, each with the number of its head.
func newestNumbers(heads []*store.Point) volumeNumbers {
	newest := volumeNumbers{}
	for _, h := range heads {
		for _, v := range h.Volumes {
			newest[v.Number] = h.Number
		}
	}
	return newest
}
