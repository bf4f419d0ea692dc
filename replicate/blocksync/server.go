package blocksync

import (
	"bytes"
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

// Points is the part of the service Provider on which the service Blocks is built.
type Points interface {
	Leaves(context.Context, *rpc.LeavesRequest) (*rpc.LeavesReply, error)
	ReadPoint(context.Context, *rpc.ReadPointRequest) (*rpc.ReadPointReply, error)
	ExplainPoint(context.Context, *rpc.ExplainPointRequest) (*rpc.ExplainPointReply, error)
}

// Server implements rpc.BlocksServer.
type Server struct {
	rpc.UnsafeBlocksServer
	Points Points
	Frames StoredFrames // may be nil
}

// runsInFlight hides the latency of a point that is on another node or in the bucket.
const runsInFlight = 8

// gather returns unit bytes for each block of the runs. read fills in those of one run, and is
// called concurrently.
func gather(ctx context.Context, runs ranges.Set, unit int64, read func(context.Context, target.Range, []byte) error) ([]byte, error) {
	all := make([]byte, runs.Len()*unit)
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(runsInFlight)

	rest := all
	for _, run := range runs {
		part := rest[:run.Len*unit]
		rest = rest[len(part):]
		workers.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return read(ctx, run, part)
		})
	}

	return all, workers.Wait()
}

// CompareBlocks implements rpc.BlocksServer.
func (s Server) CompareBlocks(ctx context.Context, r *rpc.CompareBlocksRequest) (*rpc.CompareBlocksReply, error) {
	runs, err := decodeRuns(r.GetBlocks(), compareBlocks)
	var hashes, out []byte
	if err == nil && len(r.GetHashes()) > 0 {
		hashes, err = expand(r.GetHashes(), 2*int(runs.Len()))
	}
	if err != nil {
		return nil, err
	}

	all, err := leafReader{s.Points, r.GetPoint(), r.GetVolume(), r.GetScheme(), Stored}.read(ctx, runs)
	if err != nil {
		return nil, err
	}

	for leaves := range slices.Chunk(all, spanBlocks) {
		var x span
		for i := 0; i < len(leaves) && len(hashes) > 0; i, hashes = i+1, hashes[2:] {
			if shortHash(leaves[i]) != binary.LittleEndian.Uint16(hashes) {
				x.mark(i, leaves[i])
			}
		}
		for _, word := range [...]uint64{x.differs, x.zero, sumOf(leaves, x.differs)} {
			out = binary.LittleEndian.AppendUint64(out, word)
		}
	}

	return &rpc.CompareBlocksReply{Spans: compress(out)}, nil
}

// bytesOf returns the bytes of a run of blocks in a volume of the given size.
func bytesOf(run target.Range, size int64) target.Range {
	off := run.Off * leaf.BlockSize
	return target.Range{Off: off, Len: min(run.Len*leaf.BlockSize, size-off)}
}

// ChangedBlocks implements rpc.BlocksServer.
func (s Server) ChangedBlocks(ctx context.Context, r *rpc.ChangedBlocksRequest) (*rpc.ChangedBlocksReply, error) {
	if !bytes.Equal(r.GetSince().GetGroup(), r.GetPoint().GetGroup()) {
		return nil, fmt.Errorf("%w: the two points belong to different groups", rpc.ErrBadRequest)
	}

	// A deleted point would otherwise count as one that is not ingested yet, for which a client
	// waits.
	if _, err := s.Points.ExplainPoint(ctx, &rpc.ExplainPointRequest{Point: r.GetSince()}); err != nil {
		return nil, err
	}

	x, err := s.Points.ExplainPoint(ctx, &rpc.ExplainPointRequest{
		Point:  r.GetPoint(),
		Volume: r.GetVolume(),
		Since:  r.GetSince(),
		Offset: r.GetOffset(),
	})
	if err != nil {
		return nil, err
	}

	var runs ranges.Set
	next := x.GetEnd()
	for _, c := range x.GetChunks() {
		runs.Add(c.GetOffset()/leaf.BlockSize, blockdiff.Blocks(c.GetLength()))
		if x.GetOmitted() > 0 {
			next = c.GetOffset() + c.GetLength()
		}
	}

	return &rpc.ChangedBlocksReply{Blocks: encodeRuns(runs), Next: next}, nil
}
