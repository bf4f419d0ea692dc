package replicate

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/signature"
)

// signer is implemented by a Provider that computes signatures itself.
type signer interface {
	SignBlocks(context.Context, *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error)
}

// SignBlocks asks a node for signatures or leaves.
func (r *Remote) SignBlocks(ctx context.Context, q *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error) {
	return rpc.NewSignaturesClient(r.client).SignBlocks(ctx, q)
}

// fetchesInFlight is the number of concurrent reads from a node that computes no signatures.
const fetchesInFlight = 16

// blockHashes returns the signatures or the leaves of ascending blocks of v.
func (s *Shipper) blockHashes(v *PointView, blocks []int64, leaves bool) (out []byte, err error) {
	for part := range slices.Chunk(blocks, signature.BlocksMax) {
		reply, err := s.signBlocks(v, &rpc.SignBlocksRequest{Point: rpc.FromPoint(v.point), Volume: v.volume.UUID[:], Size: v.size,
			Runs: signature.Runs(part), Leaves: leaves})
		if err != nil { // not wrapped, because it is no error of the session
			return nil, fmt.Errorf("hashes of volume %s at %s: %s", v.volume, v.point, err.Error())
		}
		out = append(out, reply.GetHashes()...)
	}
	each := signature.Bytes
	if leaves {
		each = leaf.EntryBytes
	}
	if len(out) != each*len(blocks) {
		return nil, fmt.Errorf("%w: %d bytes of hashes for %d blocks of volume %s", rpc.ErrDamaged, len(out), len(blocks), v.volume)
	}
	return out, nil
}

func (s *Shipper) signBlocks(v *PointView, q *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error) {
	defer s.stages.Await()()
	ctx, cancel := context.WithTimeout(v.ctx, resyncCallTimeout) // the call is retried until a node has ingested the point
	defer cancel()
	if p, ok := s.opt.Provider.(signer); ok {
		if reply, err := p.SignBlocks(ctx, q); status.Code(err) != codes.Unimplemented && !errors.Is(err, rpc.ErrTooOld) {
			return reply, err
		}
	}
	return signature.Answer(ctx, pointCalls{v}, q, fetchesInFlight)
}

// pointCalls is the signature.Reader for one volume at one point.
type pointCalls struct{ v *PointView }

func (c pointCalls) ReadPoint(ctx context.Context, q *rpc.ReadPointRequest) (*rpc.ReadPointReply, error) {
	b, err := c.v.content.ReadPoint(ctx, c.v.point, c.v.volume, q.GetOffset(), int(q.GetLength()))
	return &rpc.ReadPointReply{Data: b}, err
}

func (c pointCalls) Leaves(ctx context.Context, q *rpc.LeavesRequest) (*rpc.LeavesReply, error) {
	leaves, err := c.v.content.Leaves(ctx, c.v.point, c.v.volume, q.GetFirst(), int(q.GetCount()))
	reply := new(rpc.LeavesReply)
	for _, l := range leaves {
		reply.Leaves = binary.LittleEndian.AppendUint64(reply.Leaves, uint64(l))
	}
	return reply, err
}
