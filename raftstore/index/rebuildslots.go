package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// slotHistory holds all entries of one slot of a volume, keyed by volume number and in ascending
// order of points.
type slotHistory struct {
	entries map[uint32][]Entry
}

var noSlot Slot

// at returns the slot as it is at the point with the number.
func (s *slotHistory) at(volume uint32, number uint64) *Slot {
	entries := s.entries[volume]
	i, found := slices.BinarySearchFunc(entries, number, func(e Entry, n uint64) int {
		switch {
		case e.Number < n:
			return -1
		case e.Number > n:
			return 1
		}
		return 0
	})
	switch {
	case found:
		return &entries[i].Slot
	case i == 0:
		return &noSlot
	}

	return &entries[i-1].Slot
}

// set makes now the slot's state at point number, which must not be lower than that of any existing
// entry.
func (s *slotHistory) set(volume uint32, number uint64, now *Slot) {
	entries := s.entries[volume]
	if n := len(entries); n > 0 && entries[n-1].Number == number {
		entries[n-1].Slot = *now
		return
	}
	s.entries[volume] = append(entries, Entry{Number: number, Slot: *now})
}

// branch is a point that does not simply continue from its predecessor: either it builds on an
// older point, or the volume starts empty in it.
type branch struct {
	number uint64 // the point's number
	volume uint32 // the volume's number at the point
	base   uint64 // number of the point that it builds on
	from   uint32 // the volume's number at base; 0 if base lacks the volume
}

// branches returns the branches of a volume, ascending.
func (r *rebuild) branches(g ident.GroupID, v *history) []branch {
	var out []branch
	for _, p := range v.points {
		t := branch{number: p.Number, volume: p.Find(v.id).Number, base: p.Base}
		t.from = t.volume

		if base := r.records[g][p.Base]; base != nil {
			t.from = 0
			if old := base.Find(v.id); old != nil {
				t.from = old.Number
			}
		}

		if p.Base == 0 {
			t.from = 0
		}

		// Consecutive points have different numbers only if one of them was inserted. Each then
		// continues the entries of its own number.
		if p.Number > r.newestInBucket[g] && (p.isBranch() || t.from == 0) {
			out = append(out, t)
		}
	}

	return out
}

// change is one frame's change to a slot.
type change struct {
	origin
	volume uint32
	slot   uint64
	number uint64
	ref    storepack.Ref
	data   uint16
	zero   uint16
	first  uint8
	heads  []byte // class and leaf of each block with content
	base   Loc    // see resolveBases
}

func parseChange(k, v []byte) (change, error) {
	if len(k) != frameKeyBytes || len(v) < frameValueFixed {
		return change{}, fmt.Errorf("%w: frame record with a key of %d bytes and a value of %d", ErrDamaged, len(k), len(v))
	}

	c := change{
		volume: binary.BigEndian.Uint32(k[1:]),
		slot:   binary.BigEndian.Uint64(k[5:]),
		number: binary.BigEndian.Uint64(k[13:]),
	}

	c.ref = storepack.Ref{
		Pack: binary.BigEndian.Uint32(k[22:]),
		At:   binary.BigEndian.Uint32(k[26:]),
		Len:  binary.LittleEndian.Uint32(v),
	}

	c.data = binary.LittleEndian.Uint16(v[4:])
	c.zero = binary.LittleEndian.Uint16(v[6:])
	c.first = v[8] &^ flagUnreadable
	c.heads = v[frameValueFixed:]
	c.origin = origin{rank(k[21]), v[8]&flagUnreadable != 0, leaf.Leaf(binary.LittleEndian.Uint64(v[9:]))}

	if len(c.heads) != 9*bits.OnesCount16(c.data) {
		return change{}, fmt.Errorf("%w: frame record with %d bytes for mask %04x", ErrDamaged, len(c.heads), c.data)
	}
	return c, nil
}

// apply makes the change to a slot. An unreadable block does not replace another copy of the same
// content.
func (c *change) apply(s *Slot) {
	block, heads := c.first, c.heads
	for i := range s {
		switch {
		case c.data>>i&1 != 0:
			if l := leaf.Leaf(binary.LittleEndian.Uint64(heads[1:])); !c.unreadable || l != s[i].Leaf {
				s[i] = Block{Class: classify.Class(heads[0]), Leaf: l, Loc: Loc{Ref: c.ref, Block: block}, Base: c.base}
			}
			block, heads = block+1, heads[9:]
		case c.zero>>i&1 != 0:
			s[i] = Block{}
		}
	}
}

// slots calls f with the history of each slot of a volume that appears in any frame.
func (r *rebuild) slots(g ident.GroupID, v *history, f func(slot uint64, s *slotHistory) error) (err error) {
	numbers := map[uint32]bool{}
	for _, p := range v.points {
		numbers[p.Find(v.id).Number] = true
	}

	branches := r.branches(g, v)
	var its []*frames
	defer func() {
		for _, it := range its {
			err = errors.Join(err, it.it.Close())
		}
	}()

	for _, n := range slices.Sorted(maps.Keys(numbers)) {
		it, err := r.frames(n)
		if err != nil {
			return err
		}
		its = append(its, it)
		if err := it.next(); err != nil {
			return err
		}
	}

	for {
		slot, ok := lowest(its)
		if !ok {
			return r.ctx.Err()
		}

		var changes []change
		for _, it := range its {
			for it.ok && it.now.slot == slot {
				changes = append(changes, it.now)
				if err := it.next(); err != nil {
					return err
				}
			}
		}

		slices.SortStableFunc(changes, func(a, b change) int {
			if a.number < b.number {
				return -1
			}
			if a.number > b.number {
				return 1
			}
			return 0
		})

		changes = slices.DeleteFunc(resolveBases(changes), func(c change) bool {
			fromManifest := storepack.IsShared(c.ref.Pack) || c.rank == rankLost
			return c.number <= max(BasePoint, r.newestInBucket[g]) && !fromManifest
		})

		if err := f(slot, replay(changes, branches)); err != nil {
			return err
		}
	}
}

// replay builds the history of a slot from its changes and the volume's branches.
func replay(changes []change, branches []branch) *slotHistory {
	s := &slotHistory{entries: map[uint32][]Entry{}}
	for len(changes) > 0 || len(branches) > 0 {
		if len(branches) > 0 && (len(changes) == 0 || branches[0].number <= changes[0].number) {
			t := branches[0]
			branches = branches[1:]
			now := noSlot
			if t.from != 0 {
				now = *s.at(t.from, t.base)
			}
			if now != *s.at(t.volume, t.number) {
				s.set(t.volume, t.number, &now)
			}
			continue
		}

		c := &changes[0]
		changes = changes[1:]
		now := *s.at(c.volume, c.number)
		c.apply(&now)
		s.set(c.volume, c.number, &now)
	}

	return s
}

// frames iterates over the keyFrame entries of one volume.
type frames struct {
	it      iterator
	started bool
	now     change
	ok      bool
}

func (r *rebuild) frames(volume uint32) (*frames, error) {
	from := binary.BigEndian.AppendUint32([]byte{keyFrame}, volume)
	it, err := r.d.db.NewIter(from, after(from))
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	return &frames{it: it}, nil
}

func (f *frames) next() error {
	if f.started {
		f.ok = f.it.Next()
	} else {
		f.ok, f.started = f.it.First(), true
	}

	if !f.ok {
		if err := f.it.Error(); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
		return nil
	}

	v, err := f.it.ValueAndErr()
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	f.now, err = parseChange(f.it.Key(), slices.Clone(v))
	return err
}

func lowest(its []*frames) (slot uint64, ok bool) {
	for _, it := range its {
		if it.ok && (!ok || it.now.slot < slot) {
			slot, ok = it.now.slot, true
		}
	}
	return slot, ok
}
