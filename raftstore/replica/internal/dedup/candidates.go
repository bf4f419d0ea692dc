package dedup

import (
	"errors"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// candidates holds the leaves of the blocks around the anchors that one query has matched.
type candidates struct {
	r    *index.Reader
	own  map[uint32]uint64 // the newest point of the requesting group, by volume number
	at   map[leaf.Leaf]pack.Location
	leaf map[pack.Location]leaf.Leaf
}

func newCandidates(db *index.DB, own ident.GroupID, heads []*store.Point) (*candidates, error) {
	b := &candidates{
		own:  map[uint32]uint64{},
		at:   map[leaf.Leaf]pack.Location{},
		leaf: map[pack.Location]leaf.Leaf{},
	}

	for _, h := range heads {
		if h.Group == own {
			for _, v := range h.Volumes {
				b.own[v.Number] = h.Number
			}
		}
	}

	var err error
	b.r, err = db.NewReader()
	return b, err
}

func (c *candidates) close(err error) error { return errors.Join(err, c.r.Close()) }

// load adds the blocks of an anchor's segment.
func (c *candidates) load(h anchor) error {
	var s, now index.Slot
	for slot := range h.slots() {
		if _, err := c.r.Lookup(h.volume, slot, h.number, &s); err != nil {
			return err
		}

		if head, ok := c.own[h.volume]; ok {
			if _, err := c.r.Lookup(h.volume, slot, head, &now); err != nil {
				return err
			}
		}

		for i := range s {
			if l := s[i].Leaf; l != 0 && l != now[i].Leaf {
				p := pack.Location{Volume: h.volume, Number: h.number, Block: slot*index.SlotBlocks + uint64(i)}
				c.leaf[p] = l
				if _, ok := c.at[l]; !ok {
					c.at[l] = p
				}
			}
		}
	}

	return nil
}

// places returns a location for each leaf that was found. It prefers the block that follows the
// previous leaf's location.
func (c *candidates) places(leaves []leaf.Leaf) []pack.Location {
	out := make([]pack.Location, len(leaves))
	for i, l := range leaves {
		if i > 0 && !out[i-1].IsZero() {
			next := out[i-1]
			next.Block++
			if c.leaf[next] == l && l != 0 {
				out[i] = next
				continue
			}
		}
		out[i] = c.at[l]
	}

	return out
}
