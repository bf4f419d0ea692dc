package signature

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// runMax is the number of blocks that are read at once.
const runMax = 256

// Reader is the part of a node's calls from which a request is answered.
type Reader interface {
	ReadPoint(context.Context, *rpc.ReadPointRequest) (*rpc.ReadPointReply, error)
	Leaves(context.Context, *rpc.LeavesRequest) (*rpc.LeavesReply, error)
}

// Seed returns the seed of the signatures of a point. It differs between points, so that a false
// match is not repeated.
// With a leaf key, no guest can compute it.
func Seed(p *rpc.Point, key leaf.Key) uint64 {
	if key.IsZero() {
		return xxh3.Hash(p.GetDigest())
	}
	return uint64(key.Of(p.GetDigest()))
}

// Runs encodes ascending block numbers for a request.
func Runs(blocks []int64) (runs []uint64) {
	var next int64
	for _, b := range blocks {
		if len(runs) == 0 || b != next || runs[len(runs)-1] == runMax {
			runs = append(runs, uint64(b-next), 0)
		}
		runs[len(runs)-1]++
		next = b + 1
	}
	return runs
}

// parseRuns returns the runs of a request, or false if they are invalid.
func parseRuns(q *rpc.SignBlocksRequest) (runs []leaf.Run, ok bool) {
	var next, total uint64
	end := (uint64(max(q.GetSize(), 0)) + leaf.BlockSize - 1) / leaf.BlockSize
	for pair := range slices.Chunk(q.GetRuns(), 2) {
		if len(pair) < 2 || pair[0] > end || pair[1] == 0 || pair[1] > runMax {
			return nil, false
		}
		r := leaf.Run{First: next + pair[0], Count: pair[1]}
		runs, next, total = append(runs, r), r.End(), total+r.Count
		if next > end || total > BlocksMax {
			return nil, false
		}
	}

	return runs, len(q.GetDiffering()) == 0 || uint64(len(q.GetDiffering())) == grainSetBytes*total
}

// Answer computes the reply to q with up to width concurrent reads. A gateway calls it too, if the
// node is of a release without signatures.
func Answer(ctx context.Context, from Reader, q *rpc.SignBlocksRequest, width int) (*rpc.SignBlocksReply, error) {
	runs, ok := parseRuns(q)
	if !ok {
		return nil, fmt.Errorf("%w: the list of blocks is too long, exceeds the volume, or does not match the list of grains", rpc.ErrBadRequest)
	}

	parts := make([][]byte, len(runs))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(width)

	rest := q.GetDiffering()
	for i, r := range runs {
		differing := rest[:min(len(rest), grainSetBytes*int(r.Count))]
		rest = rest[len(differing):]
		reads.Go(func() (err error) {
			if err = ctx.Err(); err == nil {
				parts[i], err = answerRun(ctx, from, q, r, differing)
			}
			return err
		})
	}

	if err := reads.Wait(); err != nil {
		return nil, err
	}
	return &rpc.SignBlocksReply{Hashes: slices.Concat(parts...)}, nil
}

func answerRun(ctx context.Context, from Reader, q *rpc.SignBlocksRequest, r leaf.Run, differing []byte) (out []byte, err error) {
	if q.GetLeaves() {
		reply, err := from.Leaves(ctx, &rpc.LeavesRequest{
			Point:  q.GetPoint(),
			Volume: q.GetVolume(),
			First:  r.First,
			Count:  uint32(r.Count),
			Scheme: q.GetScheme(),
		})
		return reply.GetLeaves(), err
	}

	scheme, err := rpc.ToScheme(q.GetScheme())
	if err != nil {
		return nil, err
	}

	off := int64(r.First) * leaf.BlockSize
	n := min(int64(r.Count)*leaf.BlockSize, q.GetSize()-off)
	reply, err := from.ReadPoint(ctx, &rpc.ReadPointRequest{
		Point:  q.GetPoint(),
		Volume: q.GetVolume(),
		Offset: off,
		Length: uint32(n),
	})

	seed := Seed(q.GetPoint(), scheme.Key)
	for block := range slices.Chunk(reply.GetData(), leaf.BlockSize) {
		switch block = append(block, leaf.ZeroPage[len(block):]...); {
		case len(differing) > 0:
			out, differing = appendDetail(out, block, GrainSet(binary.LittleEndian.Uint16(differing)), seed), differing[grainSetBytes:]
		case q.GetOutline():
			out = appendOutline(out, block, seed)
		default:
			s := Of(block, seed)
			out = append(out, s[:]...)
		}
	}

	return out, err
}
