package replicate

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
)

// SparseContent is implemented by a Content that can locate the holes in a point.
type SparseContent interface {
	// DataFrom returns the first offset in [off, end) at which the volume may have non-zero data at point p, or end if
	// there is none.
	DataFrom(ctx context.Context, p ident.Point, v ident.VolumeID, off, end int64) int64
}

var _ SparseContent = (*Remote)(nil)

// DataFrom implements SparseContent.
func (r *Remote) DataFrom(ctx context.Context, p ident.Point, v ident.VolumeID, off, end int64) int64 {
	return r.Source(p, chain.VolumeState{Volume: v, Size: end}, nil).DataFrom(ctx, off, end)
}

// holeBlocks returns the number of blocks starting at off that are a hole both in v and on the gateway. local is the
// offset of the gateway's next data.
func (v *PointView) holeBlocks(off, local int64) int64 {
	c, ok := v.content.(SparseContent)
	if !ok {
		return 0
	}
	if end := min(local, v.size); off < end {
		if data := c.DataFrom(v.ctx, v.point, v.volume, off, end); data < end {
			local = data
		}
	}
	return max(0, local-off) / leaf.BlockSize
}
