package replicate

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/signature"
)

// SignBlocks implements Content.
func (r *Remote) SignBlocks(ctx context.Context, q *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error) {
	return rpc.NewSignaturesClient(r.client).SignBlocks(ctx, q)
}

// signsInFlight is the number of concurrent requests for signatures, which hide the delay of the
// link.
const signsInFlight = 4

// errNoAnswer means that the provider is unreachable, or has not ingested the point yet.
var errNoAnswer = errors.New("no node has answered in time")

// blockLeaves returns the leaves of ascending blocks of v.
func (s *Shipper) blockLeaves(v *PointView, blocks []int64) ([]leaf.Leaf, error) {
	return inBatches(blocks, func(batch []int64) ([]leaf.Leaf, error) {
		hashes, err := s.signBlocks(v, &rpc.SignBlocksRequest{Runs: signature.Runs(batch), Leaves: true})
		if err == nil && len(hashes) != leaf.EntryBytes*len(batch) {
			return nil, fmt.Errorf("%w: %d bytes for %d leaves of volume %s", rpc.ErrDamaged, len(hashes), len(batch), v.volume)
		}
		return blockdiff.Decode(hashes), err
	})
}

// compareBlocks compares ascending blocks of v with new content by their signatures.
func (s *Shipper) compareBlocks(v *PointView, new codec.View, blocks []int64) ([]signature.Result, error) {
	comparison := signature.Comparison{
		New:  new,
		Seed: v.seed(),
		Ask:  func(q *rpc.SignBlocksRequest) ([]byte, error) { return s.signBlocks(v, q) },
	}
	return inBatches(blocks, comparison.Run)
}

// seed returns the seed of the signatures of v.
func (v *PointView) seed() uint64 { return signature.Seed(rpc.FromPoint(v.point), v.scheme.Key) }

// inBatches calls ask concurrently for as many blocks as fit into a request, and joins the results.
func inBatches[T leaf.Leaf | signature.Result](blocks []int64, ask func([]int64) ([]T, error)) ([]T, error) {
	out := make([]T, len(blocks))
	calls, failed := errgroup.WithContext(context.Background())
	calls.SetLimit(signsInFlight)

	for at := 0; at < len(blocks); at += signature.BlocksMax {
		calls.Go(func() error {
			if failed.Err() != nil {
				return nil
			}
			results, err := ask(blocks[at:min(len(blocks), at+signature.BlocksMax)])
			copy(out[at:], results)
			return err
		})
	}

	if err := calls.Wait(); err != nil {
		return nil, err
	}
	return out, nil
}

// signBlocks addresses q to v, and returns the hashes of the reply.
func (s *Shipper) signBlocks(v *PointView, q *rpc.SignBlocksRequest) ([]byte, error) {
	defer s.stages.Await()()
	ctx, cancel := context.WithTimeout(v.ctx, resyncCallTimeout) // the call is retried until a node has ingested the point
	defer cancel()

	q.Point, q.Volume, q.Size = rpc.FromPoint(v.point), v.volume.UUID[:], v.size
	q.Scheme = rpc.FromScheme(v.scheme)
	reply, err := v.content.SignBlocks(ctx, q)
	switch {
	case err == nil:
		return reply.GetHashes(), nil
	case ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("hashes of volume %s at %s: %w: %s", v.volume, v.point, errNoAnswer, err.Error())
	}

	return nil, fmt.Errorf("hashes of volume %s at %s: %s", v.volume, v.point, err.Error()) // not wrapped: it is no error of the session
}
