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

// Back calls f with the kept points of a group, newest first, until it returns false; with those of lower numbers than before only,
// unless that is 0. It costs what f is called with.
func (s *State) Back(id ident.GroupID, before uint64, f func(Entry) bool) error {
	g, err := s.group(id)
	if err != nil {
		return err
	}
	each := func(p stored) bool { return p.hidden || f(g.entry(p)) }
	if before == 0 || before > g.numbers {
		g.points.Reverse(each)
		return nil
	}
	if last, ok := g.points.GetAt(g.from(before) - 1); ok {
		g.points.Descend(last, each)
	}
	return nil
}

// Outline returns some kept points of a group, oldest first: up to spread, at least 2, at even distances from the oldest to the head, and the
// newest marks of those that have a name. named is how many have one.
func (s *State) Outline(id ident.GroupID, spread, marks int) (points []Entry, named int, err error) {
	g, err := s.group(id)
	if err != nil {
		return nil, 0, err
	}
	var places []int
	for i := range spread {
		places = append(places, i*(g.points.Len()-1)/(spread-1))
	}
	for _, number := range slices.Sorted(maps.Keys(g.names))[max(0, len(g.names)-marks):] {
		places = append(places, g.from(number))
	}
	slices.Sort(places)
	for _, i := range slices.Compact(places) {
		if p, ok := g.points.GetAt(i); ok && !p.hidden {
			points = append(points, g.entry(p))
		}
	}
	return points, len(g.names), nil
}

// from returns the place in the tree of the first point whose number is not below the one given.
func (g *group) from(number uint64) int {
	return sort.Search(g.points.Len(), func(i int) bool {
		p, ok := g.points.GetAt(i)
		return !ok || p.number() >= number
	})
}

// Called returns the newest kept point of a group that has the name or, in decimal digits, the end; ErrUnknown if there is none.
// A gateway chooses names and ends, so the oldest locked point with the end goes first, unless the digits have a leading zero.
func (s *State) Called(id ident.GroupID, called string) (Entry, error) {
	g, err := s.group(id)
	if err != nil {
		return Entry{}, err
	}
	for _, l := range g.lock.points {
		if p, ok := g.points.GetAt(g.from(l.number)); ok && p.number() == l.number && strconv.FormatUint(uint64(p.end), 10) == called {
			return g.entry(p), nil
		}
	}
	newest := uint64(0)
	for number, name := range g.names {
		if name == called {
			newest = max(newest, number)
		}
	}
	if newest != 0 {
		if p, ok := g.points.GetAt(g.from(newest)); ok && !p.hidden && p.number() == newest {
			return g.entry(p), nil
		}
	}
	if end, err := strconv.ParseUint(called, 10, 64); err == nil {
		for i := len(g.timelines) - 1; i >= 0; i-- {
			if p, ok := g.points.Get(stored{timeline: uint32(i), end: ident.Seq(end)}); ok && !p.hidden {
				return g.entry(p), nil
			}
		}
	}
	return Entry{}, fmt.Errorf("%w: point %q of group %s", rpc.ErrUnknown, called, id)
}
