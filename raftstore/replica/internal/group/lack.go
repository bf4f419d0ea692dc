package group

import (
	"maps"
	"slices"
)

// Lack describes the points of a group that a node is missing, apart from those that it is ingesting normally.
type Lack struct {
	Behind int   // retained points that wait while the node copies from a peer or keeps failing
	Err    error // why the node keeps failing
	Gaps   []Gap // in ascending order

	// Needs lists the points that peers should keep. One is the point being copied, because the copy may take longer than
	// retention allows. The other is this node's newest point, from which the peers list the changes.
	Needs []uint64
}

// Gap is a range of point numbers in which a node has none of the retained points, although it has a later point. The index
// accepts points only in ascending order, so a gap lasts until its points expire.
type Gap struct{ First, Last uint64 }

// FindGaps recomputes the gaps from have, the ascending numbers of the points in the index. The caller holds the work lock.
func (g *Group) FindGaps(have []uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gaps = nil
	before := -1 // index in have of the point that follows the last gap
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
	if g.retryDelay >= retryMax { // the node has been failing for about a minute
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
