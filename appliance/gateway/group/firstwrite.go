package group

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// FirstWriteAfter implements cluster.Source. Nothing is known once another gateway may have written
// to the group.
func (g *Group) FirstWriteAfter(p ident.Point) (at time.Time, known bool) {
	if g.Shipper == nil || g.Diverged.Get() != nil {
		return time.Time{}, false
	}
	return g.Path.FirstWriteAfter(p)
}
