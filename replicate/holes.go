package replicate

import (
	"context"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// SparseContent is Content that can tell where a point has holes.
type SparseContent interface {
	// DataFrom returns the first offset of [off, end) from which on a volume may contain anything but zeroes at a point; end if there is none.
	DataFrom(ctx context.Context, p ident.Point, v ident.VolumeID, off, end int64) int64
}

var _ SparseContent = (*Remote)(nil)

// DataFrom implements SparseContent. What the provider does not tell counts as data: who reads there finds out.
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

// holeBlocks returns how many blocks from off on are a hole both in v and on the gateway, whose next data is at local.
func (v *remoteView) holeBlocks(off, local int64) int64 {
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

// allZero reports whether leaves are those of a hole. Only after one is it worth a call to ask how far that goes.
func allZero(leaves []leaf.Leaf) bool {
	return !slices.ContainsFunc(leaves, func(l leaf.Leaf) bool { return l != 0 })
}
