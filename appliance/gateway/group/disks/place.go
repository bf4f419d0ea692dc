package disks

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// ErrRefused means that a machine may be using the place of a standby disk. The request must not be
// repeated automatically.
var ErrRefused = errors.New("a machine may be using it, so it is left unchanged")

// checkPlace refuses a future standby disk of v whose use is above accept, or that lacks the space
// for its first fill.
func (m *Manager) checkPlace(ctx context.Context, v *intercept.Volume, d *rpc.Disk, accept disk.Use) error {
	r, err := m.opt.Cluster.Calls.Disks(ctx, &rpc.DisksRequest{Inspect: d})
	place := r.GetPlace()
	switch {
	case err != nil:
		return err
	case place.GetError() != "" && accept < disk.Written:
		return fmt.Errorf("%w: %s", api.ErrUnavailable, place.GetError())
	case disk.Use(place.GetUse()) > accept:
		again := api.Disk{Volume: v.Name(), Kind: d.GetKind(), Place: d.GetPlace(), Node: d.GetNode()}.AddAgain()
		return fmt.Errorf("%w: %s already holds data; %w. Choose another place for the standby disk. %s",
			api.ErrConflict, d.GetPlace(), ErrRefused, api.Step("Only if no machine needs that data, run", again))
	}

	space := reserve.Space{Path: d.GetPlace(), Size: place.GetSize(), Free: place.GetFree()}
	if v.Size() <= space.Available() {
		return nil
	}

	need := dataBytes(v)
	if err := space.Check("the standby disk", need-place.GetAllocated()); err != nil {
		return fmt.Errorf("%w: the disk was not added: %w", api.ErrConflict, err)
	}
	if err := space.Check("the standby disk", need); err != nil { // a gateway learns only an upper bound of what the file occupies
		m.opt.Event("warning", "disk.space", fmt.Sprintf("the first fill stops at the reserve, unless the existing file already occupies enough space: %v", err))
	}
	return nil
}

// dataBytes returns the bytes of a volume that are known not to be holes. A volume that reports no
// hole at all counts as 0, because it may be a device or a preallocated image that is mostly zero.
func dataBytes(v *intercept.Volume) (n int64) {
	const step = 1 << 30
	for off := int64(0); off < v.Size(); off += step {
		extents, _ := v.Extents(off, min(step, v.Size()-off)) // the node checks the space again while it fills the disk
		for _, x := range extents {
			if x.Kind == target.Data {
				n += x.Len
			}
		}
	}

	if n == v.Size() {
		return 0
	}
	return n
}

// CheckPlace returns ErrRefused if Add would refuse the raw file at path for v with disk.Unused.
func (m *Manager) CheckPlace(ctx context.Context, v *intercept.Volume, path, node string) error {
	volume, group := v.ID(), m.opt.Path.ID()
	return m.checkPlace(ctx, v, &rpc.Disk{
		Group:  group.UUID[:],
		Volume: volume.UUID[:],
		Node:   node,
		Kind:   string(disk.Raw),
		Place:  path,
	}, disk.Unused)
}
