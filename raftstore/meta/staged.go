package meta

import (
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// A staged point carries a part of a large round in hidden volumes, and otherwise repeats the
// previous point. A round can have hundreds of parts, so retention rules neither keep nor count
// these points.

// noteIfStaged records the point with the number as staged, if its commit is.
func (ps *Points) noteIfStaged(number uint64, c *chain.Commit) {
	if slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool { return v.Volume.IsStaging() }) {
		ps.staged = append(slices.Clip(ps.staged), number)
	}
}

// noteIfStoredAsStaged is noteIfStaged for a point in the tree. Decoding every point would slow
// down the loading of a snapshot, so it misses the rare delta in which no staging volume has
// changed. Such a point then expires like any other.
func (ps *Points) noteIfStoredAsStaged(p point) {
	if p.hidden || !strings.Contains(p.commit, ident.StagingSuffix) {
		return
	}
	if c, err := chain.DecodeCommit([]byte(ps.fullCommit(ps.pack(p)))); err == nil {
		ps.noteIfStaged(p.number, c)
	}
}

func (ps *Points) isStaged(number uint64) bool {
	_, found := slices.BinarySearch(ps.staged, number)
	return found
}

func (ps *Points) forgetStaged(number uint64) {
	if i, found := slices.BinarySearch(ps.staged, number); found {
		ps.staged = slices.Concat(ps.staged[:i], ps.staged[i+1:])
	}
}

// unnamedStaged returns the numbers of the staged points that have no name, in ascending order.
func (ps *Points) unnamedStaged() []uint64 {
	return slices.DeleteFunc(slices.Clone(ps.staged), func(number uint64) bool { return ps.names[number] != "" })
}
