package group

import (
	"maps"
	"slices"
)

// Lack is what a node lacks of a group, beside the points that it is taking in as usual.
type Lack struct {
	Behind int   // kept points that wait while it copies from peers, or keeps failing
	Err    error // why it keeps failing
	Gaps   []Gap // ascending

	// Needs are the points that peers should keep: the one that it copies, which may take longer than retention allows, and its own
	// newest, from which they list the changes.
	Needs []uint64
}

// Gap is a stretch of numbers in which a node lacks all kept points, although it has a later one. The index takes points in the order of
// their numbers, so a gap stays as long as its points do.
type Gap struct{ First, Last uint64 }

// FindGaps compares what is kept with the numbers of the points that the node has, ascending. The group's work is locked.
func (g *Group) FindGaps(have []uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gaps = nil
	before := -1 // of have, the index of the point after the last gap
	for _, n := range slices.Sorted(maps.Keys(g.retained)) {
		switch i, found := slices.BinarySearch(have, n); {
		case found || g.newest == nil || n >= g.newest.Number:
		case i == before:
			g.gaps[len(g.gaps)-1].Last = n
		default:
			g.gaps, before = append(g.gaps, Gap{n, n}), i
		}
	}
}

// Lack returns what the node is missing of the group.
func (g *Group) Lack() Lack {
	g.mu.Lock()
	defer g.mu.Unlock()
	l := Lack{Gaps: slices.Clone(g.gaps)}
	if len(g.queue) == 0 {
		return l
	}
	if g.retryDelay >= retryMax { // it has failed for about a minute
		l.Err = g.err
	}
	if g.copying > 0 {
		if l.Needs = []uint64{g.copying}; g.newest != nil {
			l.Needs = append(l.Needs, g.newest.Number)
		}
	}
	if g.copying > 0 || l.Err != nil {
		l.Behind = len(g.pendingLocked())
	}
	return l
}
