package blocksync

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// callTimeout lets the batches in flight cross a link of 500 kbit/s, and a node restart.
const callTimeout = 5 * time.Minute

// Reader is local content. It must be safe for concurrent use.
type Reader interface {
	ReadAt(p []byte, off int64) error
}

// Source is a volume at a recovery point. It is safe for concurrent use.
type Source struct {
	conn   grpc.ClientConnInterface
	point  *rpc.Point
	volume ident.VolumeID
	size   int64
	state  leaf.State
	near   Reader

	received atomic.Int64
}

// NewSource returns the source for the volume v at a point. near may be nil. Otherwise, its blocks are used instead of the provider's
// where their hashes match, so it may have any content, and may change or fail.
func NewSource(conn grpc.ClientConnInterface, point *rpc.Point, v *rpc.VolumeState, near Reader) (*Source, error) {
	id, err := rpc.ToUUID(v.GetVolume())
	if err != nil || len(v.GetStateHash()) != 16 {
		return nil, fmt.Errorf("the provider describes volume %s without a valid ID and state hash", v.GetName())
	}
	return &Source{conn: conn, point: point, volume: ident.VolumeID{UUID: id}, size: v.GetSize(), state: leaf.StateOf([16]byte(v.GetStateHash())), near: near}, nil
}

// State returns the volume's state hash.
func (s *Source) State() leaf.State { return s.state }

// Received returns the compressed size of the blocks that were fetched so far.
func (s *Source) Received() int64 { return s.received.Load() }

// call makes a call of the service Blocks. For a node before release 0.4.0, the service runs on this side of the link.
func call[Request, Reply any](ctx context.Context, s *Source, r Request, there func(rpc.BlocksClient, context.Context, Request, ...grpc.CallOption) (Reply, error),
	here func(Server, context.Context, Request) (Reply, error),
) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	reply, err := there(rpc.NewBlocksClient(s.conn), ctx, r)
	if status.Code(err) == codes.Unimplemented {
		return here(s.localServer(), ctx, r)
	}
	return reply, err
}

func (s *Source) localServer() Server {
	return Server{Points: remotePoints{rpc.NewProviderClient(s.conn)}}
}

// remotePoints implements Points with calls to the cluster.
type remotePoints struct{ calls rpc.ProviderClient }

func (p remotePoints) Leaves(ctx context.Context, r *rpc.LeavesRequest) (*rpc.LeavesReply, error) {
	return p.calls.Leaves(ctx, r)
}

func (p remotePoints) ReadPoint(ctx context.Context, r *rpc.ReadPointRequest) (*rpc.ReadPointReply, error) {
	return p.calls.ReadPoint(ctx, r)
}

func (p remotePoints) ExplainPoint(ctx context.Context, r *rpc.ExplainPointRequest) (*rpc.ExplainPointReply, error) {
	return p.calls.ExplainPoint(ctx, r)
}

func (s *Source) extents(ctx context.Context, r *rpc.PointExtentsRequest) (*rpc.PointExtentsReply, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	r.Point, r.Volume = s.point, s.volume.UUID[:]
	return rpc.NewProviderClient(s.conn).PointExtents(ctx, r)
}
