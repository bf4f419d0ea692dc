package dedup

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// Limits of a Finder.
const (
	anchorsMax   = 1 << 19     // anchors in the samples of all domains together, about 45 bytes each
	anchorsMin   = 1 << 10     // anchors that each domain may keep at least
	segmentsMax  = 2048        // segments that one query examines
	learnTimeMax = time.Second // time that one query spends scanning new data
)

// Finder finds blocks that this node already stores for the groups of one domain. A domain is a set
// of groups that are allowed to deduplicate against each other.
//
// There is no index of all blocks. The Finder remembers anchors, which are leaves that are selected
// by their value. When a query matches an anchor, the leaves around it are read from the snapshot
// index. The sample has anchors from all volumes, and becomes thinner as the store grows. The
// vicinity makes up for that, with all anchors near the latest matches. Both are held only in
// memory, are limited in size, and are collected from the index during queries. A Finder is safe
// for concurrent use.
type Finder struct {
	s      *store.Store
	groups *group.Table

	mu       sync.Mutex
	sample   *sample
	vicinity *vicinity
}

// NewFinder returns a Finder without anchors.
func NewFinder(s *store.Store, groups *group.Table) *Finder {
	l := &Finder{s: s, groups: groups, sample: newSample(), vicinity: &vicinity{}}
	l.Share(1)
	return l
}

// Share limits l to its share of the memory that n Finders have together.
func (l *Finder) Share(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	anchors := max(anchorsMin, anchorsMax/n)
	l.sample.anchorsMax = anchors
	l.vicinity.limit(anchors / 3)
}

// Find returns, for each leaf, the location of such a block in one of groups, or the zero Location.
// own is the requesting group. Blocks that are unchanged in its newest point on this node are
// omitted, because its gateway has them too.
func (l *Finder) Find(ctx context.Context, own ident.GroupID, groups []ident.GroupID, leaves []leaf.Leaf) ([]pack.Location, error) {
	learning, cancel := context.WithTimeout(ctx, learnTimeMax)
	defer cancel()

	heads := l.groups.NewestOf(groups)
	if err := l.learn(heads, func() bool { return learning.Err() == nil }); err != nil {
		return nil, err
	}
	return l.find(own, heads, leaves)
}

// learn collects anchors from the parts of heads that have not been scanned, for as long as
// hasTime reports true. The next call continues the scan.
func (l *Finder) learn(heads []*store.Point, hasTime func() bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sample.learn(l.s.Index, newestNumbers(heads), hasTime, l.vicinity.update)
}

func (l *Finder) find(own ident.GroupID, heads []*store.Point, leaves []leaf.Leaf) ([]pack.Location, error) {
	matches, err := l.match(newestNumbers(heads), leaves)
	if err != nil {
		return nil, err
	}

	found, err := newCandidates(l.s.Index, own, heads)
	if err != nil {
		return nil, err
	}
	for _, a := range matches {
		if err := found.load(a); err != nil {
			return nil, found.close(err)
		}
	}
	return found.places(leaves), found.close(nil)
}

// match returns the anchors that match the leaves. It loads the vicinity of the matches, which may
// bring further ones.
func (l *Finder) match(newest volumeNumbers, leaves []leaf.Leaf) ([]anchor, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	matches := l.matchLocked(newest, leaves)
	if len(matches) == 0 {
		return matches, nil
	}

	if err := l.vicinity.load(l.s.Index, newest, matches); err != nil {
		return nil, err
	}
	return l.matchLocked(newest, leaves), nil
}

// matchLocked returns the distinct anchors that match the leaves, and that lie in the volumes of
// newest.
func (l *Finder) matchLocked(newest volumeNumbers, leaves []leaf.Leaf) (matches []anchor) {
	tables := [...]anchorTable{l.vicinity.current.anchors, l.vicinity.previous.anchors, l.sample.anchors}
	seen := map[anchor]bool{}
	for _, f := range leaves {
		if !isAnchor(f) {
			continue
		}

		for _, table := range tables {
			a, ok := table[f]
			if ok && a.number <= newest[a.volume] && !seen[a] && len(matches) < segmentsMax {
				seen[a] = true
				matches = append(matches, a)
			}
		}
	}
	return matches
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
