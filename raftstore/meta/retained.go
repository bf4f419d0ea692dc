package meta

import (
	"maps"

	"github.com/weirstor/weir/intercept/ident"
)

// Retained describes the points of a group that a recovery must find.
type Retained struct {
	Points   map[uint64]string // by number, with the name if the point is a snapshot
	Complete bool              // false if only the named and the locked points are known
}

// RetainedPoints returns the retained points of each group according to the newest of the states.
// It leaves out the unnamed points that the replicas may not have ingested yet.
func RetainedPoints(states []*State) map[ident.GroupID]Retained {
	all := map[ident.GroupID]Retained{}
	for id, s := range describe(map[ident.GroupID]*State{}, states) {
		g := s.groups[id]
		r := Retained{Points: map[uint64]string{}, Complete: g.tree.Len() > 0}
		for p := range g.tree.All() {
			if !p.hidden && p.number() <= g.released {
				r.Points[p.number()] = ""
			}
		}

		if !r.Complete {
			for _, p := range g.lock.points {
				r.Points[p.number] = ""
			}
		}

		maps.Copy(r.Points, g.names)
		all[id] = r
	}

	return all
}

// restoreNames gives the unnamed points the names that they have in the earlier states, unless
// those names are in use.
func (g *group) restoreNames(earlier []*State) {
	for _, s := range earlier {
		old := s.groups[g.id]
		if old == nil {
			continue
		}

		names, used := map[uint64]string{}, map[string]bool{}
		for number, name := range g.names {
			names[number], used[name] = name, true
		}

		for p := range g.tree.All() {
			if name := old.names[p.number()]; name != "" && !used[name] && names[p.number()] == "" {
				names[p.number()] = name
			}
		}

		g.names = names
	}
}
