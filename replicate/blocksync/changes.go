package blocksync

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
)

// Changes are the blocks in which a volume differs between two points. They limit the comparison of
// a disk that holds one of the points with the other.
type Changes struct {
	Bytes int64      // of the blocks
	State leaf.State // of the disk; the caller sets it

	blocks roaring64.Bitmap // to compare
	listed roaring64.Bitmap // those of blocks that the provider has listed
	points [2]*rpc.Point    // between which they differ
}

// ChangesSince returns the blocks of s that differ at another point of its group, which may be
// older or newer. The provider lists them from its index.
func (s *Source) ChangesSince(ctx context.Context, since *rpc.Point) (*Changes, error) {
	c, err := s.changesBetween(ctx, since, s.point)
	if errors.Is(err, rpc.ErrBadRequest) { // only the provider knows the order of two points
		return s.changesBetween(ctx, s.point, since)
	}
	return c, err
}

func (s *Source) changesBetween(ctx context.Context, older, newer *rpc.Point) (*Changes, error) {
	c := &Changes{points: [2]*rpc.Point{older, newer}}
	for off := int64(0); off < s.size; {
		request := &rpc.ChangedBlocksRequest{Point: newer, Volume: s.volume.UUID[:], Since: older, Offset: off}
		reply, err := rpc.NewBlocksClient(s.conn).ChangedBlocks(ctx, request)
		if err != nil {
			return nil, err
		}

		runs, err := decodeRuns(reply.GetBlocks(), blocksMax)
		if err != nil || reply.GetNext() <= off {
			return nil, fmt.Errorf("the provider's list of changes at %d is invalid", off)
		}

		for _, r := range runs.Within(0, blockdiff.Blocks(s.size)) {
			c.blocks.AddRange(uint64(r.Off), uint64(r.End()))
			c.Bytes += bytesOf(r, s.size).Len
		}

		off = reply.GetNext()
	}

	c.listed.Or(&c.blocks)
	return c, nil
}

// addCollisions adds the listed blocks of a batch to its differences if they have the same leaf at
// both points, because the leaf then cannot tell which of the two contents the disk has. It costs
// round trips only if a listed block seems to be right already.
func (s *Source) addCollisions(ctx context.Context, c *Changes, b *Batch) {
	var suspects candidates
	for i, block := range b.Blocks {
		if b.Have[i] != 0 && c.listed.Contains(uint64(block)) && !b.Differs(block) {
			suspects.blocks = append(suspects.blocks, block)
			suspects.have = append(suspects.have, b.Have[i])
		}
	}
	if len(suspects.blocks) == 0 {
		return
	}

	other := &Source{conn: s.conn, point: c.points[0], volume: s.volume, scheme: s.scheme}
	if proto.Equal(other.point, s.point) {
		other.point = c.points[1]
	}

	// The other point may lack the range, or have been deleted. All suspects are then written.
	data, zero, _ := other.differing(ctx, suspects.blocks, suspects.have)
	elsewhere := Batch{Data: data, Zero: zero}
	if colliding := slices.DeleteFunc(suspects.blocks, elsewhere.Differs); len(colliding) > 0 {
		s.distrustsNear.Store(true)
		b.Data = append(b.Data, colliding...)
		slices.Sort(b.Data)
	}
}

// BytesChangedSince returns the size of the blocks that have changed since an older point.
func (s *Source) BytesChangedSince(ctx context.Context, since *rpc.Point) (int64, error) {
	c, err := s.ChangesSince(ctx, since)
	if err != nil {
		return 0, err
	}
	return c.Bytes, nil
}
