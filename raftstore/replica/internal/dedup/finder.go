package dedup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// Limits of a Finder.
const (
	anchorsMax      = 1 << 19     // anchors of all domains together, about 60 bytes each
	anchorsMin      = 1 << 10     // anchors that each domain may keep at least
	anchorMask      = 7           // initially, one block in eight is an anchor
	segmentSlots    = 16          // slots that are examined around an anchor
	segmentsMax     = 2048        // segments that one query examines
	learnTimeMax    = time.Second // time that one query spends scanning new data
	learnCheckSlots = 256         // slots between two checks of the clock
)

// Finder finds blocks that this node already stores for the groups of one domain. A domain is a set
// of groups that are allowed to deduplicate against each other.
//
// There is no index of all blocks. The Finder remembers a sample of leaves, the anchors, which are
// selected by their value. When a query matches an anchor, the leaves around it are read from the
// snapshot index. The anchors are held only in memory, are limited in number, and are collected
// from the index during queries. A Finder is safe for concurrent use.
type Finder struct {
	s      *store.Store
	groups *group.Table

	mu      sync.Mutex
	max     int
	mask    uint64 // a leaf with any of these bits set is not an anchor
	anchors map[leaf.Leaf]anchor
	seen    map[uint32]*progress // by volume number
}

// anchor locates a sampled block by its slot and point.
type anchor struct {
	volume       uint32
	slot, number uint64
}

// progress records that a volume has been scanned up to the point number, and that the scan for a
// later point resumes at slot next.
type progress struct {
	number uint64
	next   uint64
}

// NewFinder returns a Finder without anchors.
func NewFinder(s *store.Store, groups *group.Table) *Finder {
	return &Finder{
		s:       s,
		groups:  groups,
		max:     anchorsMax,
		mask:    anchorMask,
		anchors: map[leaf.Leaf]anchor{},
		seen:    map[uint32]*progress{},
	}
}

// Share limits l to its share of the memory that n Finders have together.
func (l *Finder) Share(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.max = max(anchorsMin, anchorsMax/n)
}

// isAnchor reports whether a leaf belongs to the sample that a gateway asks for first.
func isAnchor(l leaf.Leaf) bool { return l != 0 && l&anchorMask == 0 }

// Find returns, for each leaf, the location of such a block in one of groups, or the zero Location.
// own is the requesting group. Blocks that are unchanged in its newest point on this node are
// omitted, because its gateway has them too.
func (l *Finder) Find(ctx context.Context, own ident.GroupID, groups []ident.GroupID, leaves []leaf.Leaf) ([]pack.Location, error) {
	heads := l.groups.NewestOf(groups)
	l.mu.Lock()
	err := l.learn(ctx, heads)
	segments := l.segmentsLocked(heads, leaves)
	l.mu.Unlock()

	if err != nil {
		return nil, err
	}

	b, err := newCandidates(l.s, own, heads)
	if err != nil {
		return nil, err
	}

	for _, g := range segments {
		if err == nil {
			err = b.load(g)
		}
	}

	if err := b.close(err); err != nil {
		return nil, err
	}
	return b.places(leaves), nil
}

// segmentsLocked returns the distinct segments that contain anchors matching the leaves.
func (l *Finder) segmentsLocked(heads []*store.Point, leaves []leaf.Leaf) []anchor {
	allowed := map[uint32]uint64{}
	for _, h := range heads {
		for _, v := range h.Volumes {
			allowed[v.Number] = h.Number
		}
	}

	seen := map[anchor]bool{}
	var out []anchor
	for _, f := range leaves {
		h, ok := l.anchors[f]
		if !ok || !isAnchor(f) || h.number > allowed[h.volume] {
			continue
		}
		h.slot = h.slot / segmentSlots * segmentSlots
		if !seen[h] && len(out) < segmentsMax {
			seen[h] = true
			out = append(out, h)
		}
	}

	return out
}

// learn collects anchors from the parts of heads that have not been scanned, for at most
// learnTimeMax.
func (l *Finder) learn(ctx context.Context, heads []*store.Point) error {
	end := time.Now().Add(learnTimeMax)
	for _, h := range heads {
		for _, v := range h.Volumes {
			done, err := l.learnVolume(ctx, v.Number, h.Number, end)
			if err != nil {
				return fmt.Errorf("looking at volume %s of point %d: %w", v.ID, h.Number, err)
			}
			if !done {
				return nil // the next query continues the scan
			}
		}
	}

	return nil
}

// learnVolume collects the anchors of a volume up to a point. done is false if the deadline end
// came first.
func (l *Finder) learnVolume(ctx context.Context, volume uint32, number uint64, end time.Time) (done bool, err error) {
	p := l.seen[volume]
	if p == nil {
		p = &progress{}
		l.seen[volume] = p
	}

	if p.number >= number {
		return true, nil
	}

	n, done := 0, true
	each := func(slot, at uint64, s *index.Slot) bool {
		if n++; n%learnCheckSlots == 0 && (time.Now().After(end) || ctx.Err() != nil) {
			p.next, done = slot, false
			return false
		}
		if at <= number {
			l.addLocked(volume, slot, at, s)
		}
		return true
	}

	if p.number == 0 {
		err = l.s.Index.Each(volume, p.next, each)
	} else {
		err = eachChanged(l.s, volume, p.number, number, p.next, each)
	}

	if err == nil && done {
		*p = progress{number: number}
	}
	return done, err
}

// eachChanged calls f with the slots of a volume that changed between two points, as they are at
// the later one.
func eachChanged(s *store.Store, volume uint32, from, to, next uint64, f func(slot, number uint64, s *index.Slot) bool) error {
	changed, err := s.Index.Changed(volume, from, to)
	if err != nil {
		return err
	}

	r, err := s.Index.NewReader()
	if err != nil {
		return err
	}

	var slot index.Slot
	it := changed.Iterator()
	for it.AdvanceIfNeeded(next); it.HasNext() && err == nil; {
		at := it.Next()
		if _, err = r.Lookup(volume, at, to, &slot); err == nil && !f(at, to, &slot) {
			break
		}
	}

	if cerr := r.Close(); err == nil {
		err = cerr
	}
	return err
}

// addLocked adds the anchors of a slot. When there are too many, it halves the sampling rate and
// drops the anchors that no longer qualify.
func (l *Finder) addLocked(volume uint32, slot, number uint64, s *index.Slot) {
	for i := range s {
		if f := s[i].Leaf; f != 0 && uint64(f)&l.mask == 0 {
			l.anchors[f] = anchor{volume, slot, number}
		}
	}

	for len(l.anchors) > l.max {
		l.mask = l.mask<<1 | 1
		for f := range l.anchors {
			if uint64(f)&l.mask != 0 {
				delete(l.anchors, f)
			}
		}
	}
}

// candidates holds the leaves of the blocks around the anchors that one query has matched.
type candidates struct {
	r     *index.Reader
	own   map[uint32]uint64 // the newest point of the requesting group, by volume number
	at    map[leaf.Leaf]pack.Location
	leaf  map[pack.Location]leaf.Leaf
	taken map[[3]uint64]bool // slots already loaded, as volume, point number and slot
}

func newCandidates(s *store.Store, own ident.GroupID, heads []*store.Point) (*candidates, error) {
	b := &candidates{
		own:   map[uint32]uint64{},
		at:    map[leaf.Leaf]pack.Location{},
		leaf:  map[pack.Location]leaf.Leaf{},
		taken: map[[3]uint64]bool{},
	}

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

func (c *candidates) close(err error) error { return errors.Join(err, c.r.Close()) }

// load adds the segment that begins at the slot of h.
func (c *candidates) load(h anchor) error {
	var s, now index.Slot
	for slot := h.slot; slot < h.slot+segmentSlots; slot++ {
		key := [3]uint64{uint64(h.volume), h.number, slot}
		if c.taken[key] {
			continue
		}

		c.taken[key] = true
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

// Read fills p with the blocks that start at a location returned by Find, provided that the volume
// still belongs to one of groups. It returns whatever is at the location now, so the caller must
// check the content.
func (l *Finder) Read(groups []ident.GroupID, from pack.Location, p []byte) error {
	for _, h := range l.groups.NewestOf(groups) {
		for _, v := range h.Volumes {
			if v.Number != from.Volume || from.Number > h.Number {
				continue
			}
			return l.s.ReadAt(&v, from.Number, p, int64(from.Block)*leaf.BlockSize)
		}
	}
	return fmt.Errorf("%w: block %d of volume number %d at point %d", store.ErrNotIngested, from.Block, from.Volume, from.Number)
}
