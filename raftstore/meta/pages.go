package meta

import (
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Descend calls f for each kept point, newest first, until f returns false. If before is not 0,
// only points with lower numbers are visited. The cost is proportional to the number of points
// visited.
func (ps *Points) Descend(before uint64, f func(Entry) bool) {
	points := ps.tree.Backward()
	if before != 0 && before <= ps.numbers {
		last, ok := ps.tree.LookupAt(ps.from(before) - 1)
		if !ok {
			return
		}
		points = ps.tree.Descend(last)
	}

	for p := range points {
		if !p.hidden && !f(ps.entry(p)) {
			return
		}
	}
}

// Outline returns a sample of the kept points, oldest first. The sample has up to spread points
// (spread must be at least 2), evenly spaced from the oldest to the head, plus up to marks of the
// newest named points. named is the total number of named points.
func (ps *Points) Outline(spread, marks int) (points []Entry, named int) {
	var positions []int
	for i := range spread {
		positions = append(positions, i*(ps.tree.Len()-1)/(spread-1))
	}

	for _, number := range slices.Sorted(maps.Keys(ps.names))[max(0, len(ps.names)-marks):] {
		positions = append(positions, ps.from(number))
	}

	slices.Sort(positions)
	for _, i := range slices.Compact(positions) {
		if p, ok := ps.tree.LookupAt(i); ok && !p.hidden {
			points = append(points, ps.entry(p))
		}
	}

	return points, len(ps.names)
}

// from returns the position in the tree of the first point whose number is not below the one given.
func (ps *Points) from(number uint64) int {
	return sort.Search(ps.tree.Len(), func(i int) bool {
		p, ok := ps.tree.LookupAt(i)
		return !ok || p.number() >= number
	})
}

// FindByLabel returns the newest kept point whose name, or whose end in decimal, equals called. It
// returns ErrUnknown if there is none. Because a gateway controls names and ends, the oldest locked
// point with that end takes precedence, unless the number is written with a leading zero.
func (ps *Points) FindByLabel(called string) (Entry, error) {
	for _, l := range ps.lock.points {
		if p, ok := ps.tree.LookupAt(ps.from(l.number)); ok && p.number() == l.number && strconv.FormatUint(uint64(p.end), 10) == called {
			return ps.entry(p), nil
		}
	}

	newest := uint64(0)
	for number, name := range ps.names {
		if name == called {
			newest = max(newest, number)
		}
	}

	if newest != 0 {
		if p, ok := ps.tree.LookupAt(ps.from(newest)); ok && !p.hidden && p.number() == newest {
			return ps.entry(p), nil
		}
	}

	if end, err := strconv.ParseUint(called, 10, 64); err == nil {
		for i := len(ps.timelines) - 1; i >= 0; i-- {
			if p, ok := ps.tree.Lookup(packedPoint{timeline: uint32(i), end: ident.Seq(end)}); ok && !p.hidden {
				return ps.entry(p), nil
			}
		}
	}

	return Entry{}, fmt.Errorf("%w: point %q of group %s", rpc.ErrUnknown, called, ps.id)
}
