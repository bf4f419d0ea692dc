package replicate

import (
	"context"
	"os"
	"slices"
	"syscall"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// CheckSpaceForHead refuses a restore that does not fit, before it fences the group's gateway. It
// passes if the provider does not describe the group until it is taken.
func (opt *RestoreOptions) CheckSpaceForHead(ctx context.Context) error {
	remote, ok := opt.Content.(*Remote)
	if !ok || opt.CheckSpace == nil {
		return nil
	}

	h, err := remote.Head(ctx, opt.Group)
	if err != nil {
		return nil // taking the group reports it
	}

	h.Volumes = slices.DeleteFunc(h.Volumes, func(v chain.VolumeState) bool { return v.Partial })
	size := int64(0)
	for _, v := range h.Volumes {
		size += v.Size
	}

	if opt.CheckSpace(size) == nil {
		return nil
	}

	need := -allocatedIn(opt.Dir) // an earlier attempt's blocks are reused
	for _, v := range h.Volumes {
		need += remote.dataBytes(ctx, h.Point, v.Volume, v.Size)
	}

	return opt.CheckSpace(need)
}

// dataBytes returns the bytes of a volume that are not holes at p, as far as the provider answers.
func (r *Remote) dataBytes(ctx context.Context, p ident.Point, v ident.VolumeID, size int64) (n int64) {
	const step = 1 << 30 // its extents always fit into one reply
	source := r.Source(p, chain.VolumeState{Volume: v, Size: size}, nil)
	for off := source.DataFrom(ctx, 0, size); off < size; off = source.DataFrom(ctx, off+step, size) {
		reply, err := r.calls.PointExtents(ctx, &rpc.PointExtentsRequest{
			Point:  rpc.FromPoint(p),
			Volume: v.UUID[:],
			Offset: off,
			Length: min(step, size-off),
		})
		if err != nil {
			break
		}

		for _, x := range reply.GetExtents() {
			if target.ExtentKind(x.GetKind()) == target.Data {
				n += x.GetLength()
			}
		}
	}

	return n
}

// allocatedIn returns the bytes that the files in dir occupy.
func allocatedIn(dir string) (n int64) {
	entries, _ := os.ReadDir(dir) // a missing directory has none
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			n += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
	}
	return n
}
