package ingest

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// poisonChange is what a point changes about the poison in one volume.
type poisonChange struct {
	added, removed roaring64.Bitmap // block numbers
	leaves         []leaf.Leaf      // of the added blocks
	whole          []leaf.Leaf      // of a block that is all poison; nil until it is needed
}

// notePoison is called when block i of v changes from the leaf before to the leaf after. data is
// the new content, or nil if that is zero or only in the bucket.
func (pb *pointBuilder) notePoison(v *newVolume, i uint64, before, after leaf.Leaf, data []byte) {
	c := &v.poison
	if pb.s.Poisoned.Has(before) {
		c.removed.Add(i)
	}
	if data == nil && after != 0 && c.whole == nil {
		c.whole = pb.s.Poisoned.WholeLeaves(v.id)
	}

	if _, n := poison.Find(v.id, data); n > 0 || slices.Contains(c.whole, after) {
		if c.added.Add(i); len(c.leaves) == 0 || c.leaves[len(c.leaves)-1] != after {
			c.leaves = append(c.leaves, after)
		}
	} else if len(c.leaves) > 0 { // a large point can change a block twice
		c.added.Remove(i)
	}
}

// storePoison durably records the leaves of the poison that the point adds.
func (pb *pointBuilder) storePoison() error {
	for _, v := range pb.order {
		if len(v.poison.leaves) == 0 {
			continue
		}
		if err := pb.s.Poisoned.Add(v.id, v.poison.leaves); err != nil {
			return err
		}
	}
	return nil
}

// publishPoison updates the list of poisoned blocks for p, which is in the index now. No standby
// disk may get p before that.
func (pb *pointBuilder) publishPoison(p *index.Point) {
	var previous *index.Point
	if pb.newest != nil {
		previous = pb.newest.Point
	}

	for _, v := range pb.order {
		if c := &v.poison; !c.added.IsEmpty() || !c.removed.IsEmpty() {
			pb.s.Poisoned.Advance(p, previous, v.id, &c.added, &c.removed)
		}
	}

	if pb.continues(pb.newest) || len(pb.s.Poisoned.Ends(p.Group)) == 0 {
		return
	}

	if err := pb.s.Poisoned.Search(p.Group); err != nil {
		pb.s.NoteDamage(err)
		pb.s.Opt.Logger.Warn("the list of lost blocks may be out of date", "group", p.Group, "err", err)
	}
}

// continues reports whether the point differs from newest only in its own blocks and in new
// volumes.
func (pb *pointBuilder) continues(newest *store.Point) bool {
	return newest != nil && pb.base != nil && pb.base.Number == newest.Number && newest.Timeline == pb.point.Timeline &&
		!slices.ContainsFunc(newest.Volumes, func(v index.Volume) bool { return pb.volumes[v.ID] == nil })
}
