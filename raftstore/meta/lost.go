package meta

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// Prunable removes from numbers the points of a group that Prune would keep because they are named,
// pinned or locked.
func (s *State) Prunable(id ident.GroupID, numbers []uint64) []uint64 {
	g := s.groups[id]
	if g == nil || len(numbers) == 0 {
		return nil
	}
	protected := s.protected(g)
	return slices.DeleteFunc(numbers, func(n uint64) bool { return protected[n] || g.names[n] != "" })
}
