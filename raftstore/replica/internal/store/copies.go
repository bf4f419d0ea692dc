package store

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

const (
	// similarPacksMax limits the packs that are searched for the blocks of one pack. It bounds the
	// reads of that search, and the number of packs that a sequential reader needs at a time.
	similarPacksMax = 16

	// sharedBytesMin is the compressed size from which a block is worth a reference.
	sharedBytesMin = 64
)

// DomainOf returns a name that is equal for groups that may share local blocks, or "" if that is
// not known yet. With a key ring, each group has its own keys, and must not depend on those of
// another.
func (s *Store) DomainOf(g ident.GroupID) string {
	if s.Opt.Domain == nil || s.Opt.Keys != nil {
		return "group/" + g.String()
	}
	return s.Opt.Domain(g)
}

// Copies maps the leaves of blocks that are about to be rewritten to stored blocks with the same
// leaf, or to the zero Loc. The content of those blocks may differ.
type Copies map[leaf.Leaf]index.Loc

// NewCopies returns Copies for the blocks of frames, without any locations.
func NewCopies(frames []Frame) Copies {
	c := Copies{}
	for i := range frames {
		if frames[i].BlockBytes() < sharedBytesMin || frames[i].Head.HasDeltas() {
			continue
		}
		for _, k := range frames[i].Head.Blocks {
			c[k.Leaf] = index.Loc{}
		}
	}
	return c
}

// Offer records the blocks of a stored frame for the leaves that have no location yet.
func (c Copies) Offer(ref storepack.Ref, blocks []storepack.BlockHead) {
	for i, k := range blocks {
		c.offer(k.Leaf, index.Loc{Ref: ref, Block: uint8(i)})
	}
}

func (c Copies) offer(l leaf.Leaf, at index.Loc) {
	if known, wanted := c[l]; wanted && known == (index.Loc{}) {
		c[l] = at
	}
}

// Withdraw forgets the locations in a pack.
func (c Copies) Withdraw(no uint32) {
	for l, at := range c {
		if at.Pack == no {
			c[l] = index.Loc{}
		}
	}
}

// SimilarPacks returns the packs or objects that probably have the most leaves of c, the best
// first. It omits those that are mostly dead, because they are about to be rewritten.
func (s *Store) SimilarPacks(hints index.Hints, c Copies) ([]uint32, error) {
	votes := map[uint32]int{}
	for l := range c {
		no, err := hints.Find(l)
		if err != nil {
			return nil, err
		}
		votes[no]++
	}

	maps.DeleteFunc(votes, func(no uint32, _ int) bool {
		u := s.Index.Packs.Usage(no)
		return u.Live*index.CompactDivisor <= u.Total
	})

	packs := slices.SortedFunc(maps.Keys(votes), func(a, b uint32) int { return cmp.Or(votes[b]-votes[a], cmp.Compare(a, b)) })
	return packs[:min(len(packs), similarPacksMax)], nil
}
