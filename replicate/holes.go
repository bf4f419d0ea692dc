package replicate

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// SparseContent is implemented by a Content that can locate the holes in a point.
type SparseContent interface {
	// DataFrom returns the first offset in [off, end) at which the volume may have non-zero data at point p, or end if
	// there is none.
	DataFrom(ctx context.Context, p ident.Point, v ident.VolumeID, off, end int64) int64
}

var _ SparseContent = (*Remote)(nil)

// DataFrom implements SparseContent. If the provider gives no usable answer, the range counts as data, so the caller
// reads it.
func (r *Remote) DataFrom(ctx context.Context, p ident.Point, v ident.VolumeID, off, end int64) int64 {
	for step := int64(1 << 30); off < end; step = min(8*step, 1<<40) {
		n := min(step, end-off)
		reply, err := r.calls.PointExtents(ctx, &rpc.PointExtentsRequest{Point: rpc.FromPoint(p), Volume: v.UUID[:], Offset: off, Length: n, Limit: 2})
		if err != nil || len(reply.GetExtents()) == 0 {
			return off
		}
		for _, x := range reply.GetExtents() {
			if target.ExtentKind(x.GetKind()) == target.Data || x.GetOffset() != off || x.GetLength() <= 0 {
				return off
			}
			off += x.GetLength()
		}
	}
	return end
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
