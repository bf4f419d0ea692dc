package replica

import (
	"testing"

	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// A point in the index counts as reached only once it is the newest point for disks. The previous
// point may have a partial volume, which no disk receives, so a waiter would wrongly conclude that
// the disks are up to date.
//
//weir:race
func TestPointBeingTakenIn(t *testing.T) {
	src := newSource(t, 3)
	src.addVolume(1 << 20)

	n := newNode(t, nil, src, nil)
	var newest []*store.Point
	var points []*sourcePoint
	for range 2 {
		src.mutate(4)
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		g, err := n.Set.groups.Get(src.group)
		if err != nil {
			t.Fatal(err)
		}
		newest = append(newest, g.Newest())
		points = append(points, p)
	}

	for _, c := range []struct {
		newest *store.Point
		point  *sourcePoint
		want   uint64
	}{{newest[0], points[0], 1}, {newest[0], points[1], 0}, {newest[1], points[0], 1}, {newest[1], points[1], 2}} {
		if got, err := n.Set.store.Reached(c.newest, c.point.point); err != nil || got != c.want {
			t.Errorf("point %d while %d is the newest: %d, %v, want %d", c.point.entry.Number, c.newest.Number, got, err, c.want)
		}
	}
}
