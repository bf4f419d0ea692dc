package points

import (
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
)

// StoredFrames implements blocksync.StoredFrames with this node's copy of a point.
func (s *ReadService) StoredFrames(point *rpc.Point, volume []byte, list ranges.Set, visit func(first, count int, typ uint8, body []byte)) error {
	p, err := convert.ToPoint(point)
	if err != nil {
		return err
	}

	v, err := convert.ToVolume(volume)
	if err != nil {
		return err
	}

	rd, err := s.copies.Point(p)
	if err != nil {
		return err
	}
	return rd.Frames(v, list, visit)
}
