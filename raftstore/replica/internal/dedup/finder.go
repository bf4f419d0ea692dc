package dedup

import (
	"context"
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

// Bounds of a Lender.
const (
	anchorsMax      = 1 << 19     // of all domains, some 60 bytes each
	anchorsMin      = 1 << 10     // of one domain
	anchorMask      = 7           // one block in eight is a hook at first
	segmentSlots    = 16          // slots around a hook that are looked at
	segmentsMax     = 2048        // that one question looks at
	learnTimeMax    = time.Second // that a question spends on learning what was not seen yet
	learnCheckSlots = 256         // slots between two looks at the clock
)

// Finder finds content that this node stores, of the groups of one domain: groups that may know of each other's content.
//
// It keeps no index of all blocks. Of each volume it knows the leaves of a few blocks, the hooks, chosen by their content;
// where a hook of a new volume is known, the leaves around it come from the snapshot index. What it knows is in memory
// alone, bounded, and learned from the index when somebody asks. Safe for concurrent use.
type Finder struct {
	s      *store.Store
	groups *group.Table

	mu    sync.Mutex
	max   int
	mask  uint64 // leaves that have a bit of it set are no hooks
	hooks map[leaf.Leaf]anchor
	seen  map[uint32]*progress // by number of the volume
}

// anchor is where a block is: in a slot, as it is at a point.
type anchor struct {
	volume       uint32
	slot, number uint64
}

// progress is how far a volume has been looked at: up to a point, and on the way to the next one up to a slot.
type progress struct {
	number uint64
	next   uint64
}

// NewFinder returns a Lender that knows nothing yet.
func NewFinder(s *store.Store, groups *group.Table) *Finder {
	return &Finder{s: s, groups: groups, max: anchorsMax, mask: anchorMask, hooks: map[leaf.Leaf]anchor{}, seen: map[uint32]*progress{}}
}

// Share makes l one of n Lenders that share the memory of hooks.
func (l *Finder) Share(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.max = max(anchorsMin, anchorsMax/n)
}

// isAnchor reports whether a gateway asks for a block with the leaf first of all.
func isAnchor(l leaf.Leaf) bool { return l != 0 && l&anchorMask == 0 }

// Find returns for each leaf a place where a group of groups has such a block, or the zero Place. What own, the group
// that asks, has at the same node's newest point of it is left out: its gateway has that too.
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

// segmentsLocked returns the segments in which hooks of leaves are, each once.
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
		h, ok := l.hooks[f]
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

// learn adds what heads have and was not seen yet, for as long as a question may take.
func (l *Finder) learn(ctx context.Context, heads []*store.Point) error {
	end := time.Now().Add(learnTimeMax)
	for _, h := range heads {
		for _, v := range h.Volumes {
			done, err := l.learnVolume(ctx, v.Number, h.Number, end)
			if err != nil {
				return fmt.Errorf("looking at volume %s of point %d: %w", v.ID, h.Number, err)
			}
			if !done {
				return nil // the rest with the next question
			}
		}
	}
	return nil
}

// learnVolume adds what a volume has up to a point; done is false when it has not come to the end by the time end.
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

// eachChanged calls f with the slots of a volume that changed between two points, as they are at the later one.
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

// addLocked makes the hooks of a slot known. When they become too many, half of all are forgotten.
func (l *Finder) addLocked(volume uint32, slot, number uint64, s *index.Slot) {
	for i := range s {
		if f := s[i].Leaf; f != 0 && uint64(f)&l.mask == 0 {
			l.hooks[f] = anchor{volume, slot, number}
		}
	}
	for len(l.hooks) > l.max {
		l.mask = l.mask<<1 | 1
		for f := range l.hooks {
			if uint64(f)&l.mask != 0 {
				delete(l.hooks, f)
			}
		}
	}
}
