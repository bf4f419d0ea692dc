package meta

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// History is an immutable view of a group's kept points. It decodes commits on demand, because all
// of them together may not fit in memory. It is safe for concurrent use, even while the State
// changes.
type History struct {
	group  Points        // only the fields that unpack needs
	points []packedPoint // includes hidden points, because deltas build on them
}

// History returns a view of the points that are currently kept.
func (ps *Points) History() *History {
	return &History{
		group:  Points{id: ps.id, timelines: ps.timelines},
		points: slices.AppendSeq(make([]packedPoint, 0, ps.tree.Len()), ps.tree.All()),
	}
}

// Numbers returns the numbers of the kept points in ascending order.
func (h *History) Numbers() []uint64 {
	out := make([]uint64, 0, len(h.points))
	for _, p := range h.points {
		if !p.hidden {
			out = append(out, p.number())
		}
	}
	return out
}

// Commit returns the commit of the point with the number, or ErrUnknown.
func (h *History) Commit(number uint64) (*chain.Commit, error) {
	i, ok := slices.BinarySearchFunc(h.points, number, func(p packedPoint, n uint64) int { return cmp.Compare(p.number(), n) })
	if !ok || h.points[i].hidden {
		return nil, fmt.Errorf("%w: point number %d of group %s", rpc.ErrUnknown, number, h.group.id)
	}

	whole := expand(h.group.unpack(h.points[i]).commit, func(yield func([]byte) bool) {
		for _, p := range slices.Backward(h.points[:i]) {
			if !yield([]byte(h.group.unpack(p).commit)) {
				return
			}
		}
	})

	return chain.DecodeCommit([]byte(whole))
}
