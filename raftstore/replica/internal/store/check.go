package store

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// checkUnknown refuses an index that has lost what it knew of store packs: those that it does not speak of are about to be deleted.
// A crash leaves such packs too, with copies of old blocks and, of each group, the one point that was being taken in. More than
// that is there when the database opened without a part of itself, which it does where the end of its log or list of files does not
// check.
func (s *Store) checkUnknown(usage map[uint32]index.Usage) error {
	c := census{s: s, wrote: map[written]bool{}, whole: map[ident.GroupID]uint64{}}
	for _, no := range slices.Sorted(maps.Keys(s.Packs.Packs())) {
		if _, known := usage[no]; known {
			continue
		}
		err := s.Packs.Survey(no, c.frame, func(storepack.Ref, error) {}) // a crash cuts off the last frame
		if err != nil && !errors.Is(err, keys.ErrKey) {
			return err
		}
	}
	return nil
}

// census finds out which points are in packs, in the order of the packs.
type census struct {
	s     *Store
	wrote map[written]bool         // there is content that a point brought
	whole map[ident.GroupID]uint64 // the point after the newest one that the index has, of which all was stored
}

// written is a volume, by number, at a point.
type written struct {
	volume uint32
	point  uint64
}

func (c *census) frame(ref storepack.Ref, typ uint8, payload []byte) error {
	if typ == storepack.TypePoint {
		p, err := index.DecodePoint(payload)
		if err != nil {
			return err
		}
		return c.point(ref, p)
	}
	h, err := storepack.ParseHead(payload)
	if err == nil && len(h.Blocks) > 0 {
		c.wrote[written{h.Volume, h.Point}] = true
	}
	return err
}

// point takes the record of a point, which stands after its content.
func (c *census) point(ref storepack.Ref, p *index.Point) error {
	if !slices.ContainsFunc(p.Volumes, func(v index.Volume) bool { return c.wrote[written{v.Number, p.Number}] }) {
		return nil
	}
	newest, err := c.s.Index.Points.Newest(p.Group)
	if err != nil && !errors.Is(err, index.ErrNoPoint) {
		return err
	}
	other, more := c.whole[p.Group]
	c.whole[p.Group] = p.Number
	if (err != nil || p.Number > newest.Number) && (!more || other == p.Number) {
		return nil
	}
	return fmt.Errorf("%w: it does not know of store pack %d, which contains content of point %v; weir provider index rebuild makes it anew",
		index.ErrDamaged, ref.Pack, p.Point)
}
