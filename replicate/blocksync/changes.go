package blocksync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Changes are the blocks in which a volume differs between two points. They limit the comparison of
// a disk that holds one of the points with the other.
type Changes struct {
	Bytes  int64       // of the blocks
	State  leaf.State  // of the disk; the caller sets it
	Scheme leaf.Scheme // of State; initially that of the Source which has listed the changes

	blocks roaring64.Bitmap // to compare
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
	c := &Changes{Scheme: s.scheme}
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

	return c, nil
}

// stateOf returns the state hash that dst has according to c, in the scheme of s. It reads the
// blocks for which the two schemes use different functions.
func (s *Source) stateOf(ctx context.Context, dst Destination, c *Changes) (leaf.State, error) {
	state, blocks := c.State, c.Scheme.Differs(s.scheme)
	if blocks.Empty() {
		return state, nil
	}

	buf, end := make([]byte, blockdiff.RunBytesMax), min(blocks.To*leaf.BlockSize, dst.Size)
	for off := blocks.From * leaf.BlockSize; off < end; off += int64(len(buf)) {
		if off = dst.DataFrom(off, end); off >= end {
			break
		}

		off -= off % leaf.BlockSize
		data := buf[:min(int64(len(buf)), end-off)]
		err := cmp.Or(dst.Read(data, off), ctx.Err())
		if errors.As(err, new(*target.MediumError)) { // the wrong result leads to a full comparison
			return state, nil
		} else if err != nil {
			return state, fmt.Errorf("reading %d bytes at %d: %w", len(data), off, err)
		}

		block := off / leaf.BlockSize
		for p := range slices.Chunk(data, leaf.BlockSize) {
			state = state.Replace(s.volume, uint64(block), c.Scheme.Of(block, p), s.scheme.Of(block, p))
			block++
		}
	}

	return state, nil
}

// BytesChangedSince returns the size of the blocks that have changed since an older point.
func (s *Source) BytesChangedSince(ctx context.Context, since *rpc.Point) (int64, error) {
	c, err := s.ChangesSince(ctx, since)
	if err != nil {
		return 0, err
	}
	return c.Bytes, nil
}
