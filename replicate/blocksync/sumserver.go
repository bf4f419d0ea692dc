package blocksync

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// SumBlocks implements rpc.BlocksServer.
func (s Server) SumBlocks(ctx context.Context, r *rpc.SumBlocksRequest) (*rpc.SumBlocksReply, error) {
	mode, span, limit := Mode(r.GetMode()), int64(r.GetSpan()), int64(compareBlocks)
	if mode == Stored {
		limit = sumBlocks
	}

	runs, err := decodeRuns(r.GetBlocks(), limit)
	if err != nil {
		return nil, err
	}
	if mode > Readable || span < 1 || span > sumBlocks || len(runs) > compareBlocks || runs.Len() > span*compareBlocks {
		return nil, fmt.Errorf("%w: %d blocks in %d runs cannot be summed in spans of %d with mode %d", rpc.ErrBadRequest, runs.Len(), len(runs), span, mode)
	}

	all, err := leafReader{s.Points, r.GetPoint(), r.GetVolume(), r.GetScheme(), mode}.read(ctx, runs)
	if err != nil {
		return nil, err
	}

	var sums []byte
	for leaves := range slices.Chunk(all, int(span)) {
		sum := uint64(leaves[0])
		if span > 1 {
			sum = sumOf(leaves, 0)
		}
		sums = binary.LittleEndian.AppendUint64(sums, sum)
	}

	return &rpc.SumBlocksReply{Sums: compress(sums)}, nil
}

// leafReader reads the leaves of a volume at a point.
type leafReader struct {
	points Points
	point  *rpc.Point
	volume []byte
	scheme *rpc.LeafScheme
	mode   Mode
}

// The longest gaps between two runs, in blocks, whose stored leaves cost less than another request.
const (
	gapInCluster = 32
	gapOverLink  = 512
)

// overLink reports whether a gateway reads the leaves from a node.
func (r leafReader) overLink() bool {
	_, remote := r.points.(remotePoints)
	return remote
}

// read returns the leaves of the runs, one after another.
func (r leafReader) read(ctx context.Context, runs ranges.Set) ([]leaf.Leaf, error) {
	gap, longest, inFlight := int64(gapInCluster), int64(compareBlocks), runsInFlight
	if r.mode != Stored {
		gap, longest, inFlight = 0, readBlocks, 1
	} else if r.overLink() {
		gap = gapOverLink
	}

	blocks := make([]int64, 0, runs.Len())
	for _, run := range runs {
		blocks = append(blocks, sequence(run.Off, run.End())...)
	}

	out := make([]leaf.Leaf, len(blocks))
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(inFlight)

	for next := 0; next < len(blocks); {
		from, to := next, next+1
		for to < len(blocks) && blocks[to]-blocks[to-1] <= gap+1 && blocks[to]-blocks[from] < longest {
			to++
		}

		next = to
		workers.Go(func() error {
			leaves, err := r.readRun(ctx, target.Range{Off: blocks[from], Len: blocks[to-1] + 1 - blocks[from]})
			for i := from; i < to && err == nil; i++ {
				out[i] = leaves[blocks[i]-blocks[from]]
			}
			return err
		})
	}

	return out, workers.Wait()
}

func (r leafReader) readRun(ctx context.Context, run target.Range) ([]leaf.Leaf, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	reply, err := r.points.Leaves(ctx, &rpc.LeavesRequest{
		Point:    r.point,
		Volume:   r.volume,
		Scheme:   r.scheme,
		First:    uint64(run.Off),
		Count:    uint32(run.Len),
		Read:     r.mode == Computed,
		Readable: r.mode == Readable,
	})
	if err == nil && int64(len(reply.GetLeaves())) != 8*run.Len {
		err = fmt.Errorf("received %d bytes for %d leaves", len(reply.GetLeaves()), run.Len)
	}
	return blockdiff.Decode(reply.GetLeaves()), err
}
