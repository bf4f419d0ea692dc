package meta

import (
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// A staged point carries a part of a large round in hidden volumes, and otherwise repeats the
// previous point. A round can have hundreds of parts, so retention rules neither keep nor count
// these points. A point that only converts leaves counts as staged too, because such points would
// otherwise push out the history of an idle group.

func hasStagingVolume(c *chain.Commit) bool {
	return slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool { return v.Volume.IsStaging() })
}

// noteStaged records the newest point as staged.
func (ps *Points) noteStaged(number uint64) { ps.staged = append(slices.Clip(ps.staged), number) }

// keepConvertingHead makes the head an ordinary point if it only converts leaves. It is for the end
// of a timeline, because a failback compares the former gateway's volumes with that point.
func (ps *Points) keepConvertingHead() {
	head := ps.Head()
	if c, err := head.Commit(); err == nil && !hasStagingVolume(c) {
		ps.forgetStaged(head.Number)
	}
}

// noteIfStoredAsStaged calls noteStaged for a point from a snapshot, if it is staged. Decoding every
// point would slow down the loading, so it misses the rare delta in which no staging volume has
// changed, and a point that only converts leaves. Such a point then expires like any other.
func (ps *Points) noteIfStoredAsStaged(p point) {
	if p.hidden || !strings.Contains(p.commit, ident.StagingSuffix) {
		return
	}
	if c, err := chain.DecodeCommit([]byte(ps.fullCommit(ps.pack(p)))); err == nil && hasStagingVolume(c) {
		ps.noteStaged(p.number)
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
