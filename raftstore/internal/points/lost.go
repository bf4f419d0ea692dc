package points

import (
	"context"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// lostMax limits the lost ranges in one reply.
const lostMax = 1 << 10

// lostRanges lists the lost ranges of a volume at the point p, which rd reads. It leaves out the
// damage for which a source has become reachable since the last scrub.
func (s *ReadService) lostRanges(ctx context.Context, rd store.PointReader, p *rpc.Point, v ident.VolumeID) (list []*rpc.Extent, err error) {
	suspects := slices.DeleteFunc(convert.DamagedRanges(s.damages(), v), func(r target.Range) bool {
		for off := r.Off; off < r.End(); off += readBytesMax {
			if _, err := s.ReadPoint(ctx, &rpc.ReadPointRequest{
				Point:  p,
				Volume: v.UUID[:],
				Offset: off,
				Length: uint32(min(readBytesMax, r.End()-off)),
			}); err != nil {
				return false
			}
		}
		return true
	})

	lost, err := rd.Lost(v, suspects, lostMax)
	for _, r := range lost {
		list = append(list, &rpc.Extent{Offset: r.Off, Length: r.Len})
	}

	return list, err
}
