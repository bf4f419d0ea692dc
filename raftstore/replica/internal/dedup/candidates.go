package dedup

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// candidates is the content around the hooks of one question.
type candidates struct {
	r     *index.Reader
	own   map[uint32]uint64 // volumes of the group that asks, and its newest point
	at    map[leaf.Leaf]pack.Location
	leaf  map[pack.Location]leaf.Leaf
	taken map[[3]uint64]bool // slots that are in it: volume, number, slot
}

func newCandidates(s *store.Store, own ident.GroupID, heads []*store.Point) (*candidates, error) {
	b := &candidates{own: map[uint32]uint64{}, at: map[leaf.Leaf]pack.Location{}, leaf: map[pack.Location]leaf.Leaf{}, taken: map[[3]uint64]bool{}}
	for _, h := range heads {
		if h.Group == own {
			for _, v := range h.Volumes {
				b.own[v.Number] = h.Number
			}
		}
	}
	var err error
	b.r, err = s.Index.NewReader()
	return b, err
}

func (b *candidates) close(err error) error { return errors.Join(err, b.r.Close()) }

// load adds the segment that begins with the slot of h.
func (b *candidates) load(h anchor) error {
	var s, now index.Slot
	for slot := h.slot; slot < h.slot+segmentSlots; slot++ {
		key := [3]uint64{uint64(h.volume), h.number, slot}
		if b.taken[key] {
			continue
		}
		b.taken[key] = true
		if _, err := b.r.Lookup(h.volume, slot, h.number, &s); err != nil {
			return err
		}
		if head, ok := b.own[h.volume]; ok {
			if _, err := b.r.Lookup(h.volume, slot, head, &now); err != nil {
				return err
			}
		}
		for i := range s {
			if l := s[i].Leaf; l != 0 && l != now[i].Leaf {
				p := pack.Location{Volume: h.volume, Number: h.number, Block: slot*index.SlotBlocks + uint64(i)}
				b.leaf[p] = l
				if _, ok := b.at[l]; !ok {
					b.at[l] = p
				}
			}
		}
	}
	return nil
}

// places returns a place for each leaf that has one, after that of the leaf before where that is possible.
func (b *candidates) places(leaves []leaf.Leaf) []pack.Location {
	out := make([]pack.Location, len(leaves))
	for i, l := range leaves {
		if i > 0 && !out[i-1].IsZero() {
			next := out[i-1]
			next.Block++
			if b.leaf[next] == l && l != 0 {
				out[i] = next
				continue
			}
		}
		out[i] = b.at[l]
	}
	return out
}

// Read fills p with the blocks from a place on that Find has told of, if a group of groups still has them there; what it
// brings is whatever is there now.
func (l *Finder) Read(groups []ident.GroupID, from pack.Location, p []byte) error {
	for _, h := range l.groups.NewestOf(groups) {
		for _, v := range h.Volumes {
			if v.Number != from.Volume || from.Number > h.Number {
				continue
			}
			w := l.s.View(&v, from.Number)
			return w.ReadAt(p, int64(from.Block)*leaf.BlockSize)
		}
	}
	return fmt.Errorf("%w: block %d of volume number %d at point %d", store.ErrNotIngested, from.Block, from.Volume, from.Number)
}
