package pointdev

import (
	"cmp"
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// LostInVolumes is LostRanges for all volumes of a point.
func LostInVolumes(ctx context.Context, calls rpc.ProviderClient, p *rpc.PointInfo) (lost api.VolumeRanges, _ error) {
	for _, v := range p.GetVolumes() {
		list, err := LostRanges(ctx, calls, p.GetPoint(), v.GetVolume())
		if err != nil {
			return lost, err
		}
		lost = lost.Append(v.GetName(), list...)
	}
	return lost, nil
}

// DataBytes returns the size of the volume without its holes, which is the space that a copy in a
// sparse file needs.
func (d *Device) DataBytes(ctx context.Context) (n int64, _ error) {
	const step = 64 << 30 // limits the memory and the time for one list of extents
	for off := int64(0); off < d.size; off += step {
		list, err := d.Extents(off, min(step, d.size-off))
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return 0, err
		}
		for _, e := range list {
			if e.Kind == target.Data {
				n += e.Len
			}
		}
	}

	return n, nil
}
