package blocksync

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/readahead"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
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
	scheme leaf.Scheme // of state, and of the leaves that are compared
	near   Reader
	coding coding

	received, fetched, reused atomic.Int64
	bottleneck                bottleneck
}

// coding says how a Source asks for blocks.
type coding int

const (
	adaptive     coding = iota // compressed, or as stored frames, which only the state hash verifies
	compressed                 // the node has decoded and checked every block
	uncompressed               // likewise, for a node on this computer
)

// SourceAt returns the source for the volume v at a point. Its calls wait for the provider until
// their context ends. near may be nil. Otherwise, its blocks are used instead of the provider's
// where their hashes match, so it may have any content, and may change or fail.
func SourceAt(conn grpc.ClientConnInterface, point ident.Point, v chain.VolumeState, near Reader) *Source {
	return &Source{conn: conn, point: rpc.FromPoint(point), volume: v.Volume, size: v.Size, state: v.State, scheme: v.Scheme, near: near}
}

// NewSource is like SourceAt for the provider's description of a volume. Each of its calls fails
// after callTimeout.
func NewSource(conn grpc.ClientConnInterface, point *rpc.Point, v *rpc.VolumeState, near Reader) (*Source, error) {
	id, err := rpc.ToUUID(v.GetVolume())
	if err != nil || len(v.GetStateHash()) != 16 {
		return nil, fmt.Errorf("the provider describes volume %s without a valid ID and state hash", v.GetName())
	}

	scheme, err := rpc.ToScheme(v.GetScheme())
	if err != nil {
		return nil, err
	}

	return &Source{
		scheme: scheme,
		conn:   timeoutConn{conn, callTimeout},
		point:  point,
		volume: ident.VolumeID{UUID: id},
		size:   v.GetSize(),
		state:  leaf.StateOf([16]byte(v.GetStateHash())),
		near:   near,
	}, nil
}

// WithTimeout returns a source for the same volume, each of whose calls fails after limit.
func (s *Source) WithTimeout(limit time.Duration) *Source {
	return &Source{
		conn:   timeoutConn{s.conn, limit},
		point:  s.point,
		volume: s.volume,
		size:   s.size,
		state:  s.state,
		scheme: s.scheme,
		near:   s.near,
		coding: s.coding,
	}
}

// DisableCompression suits a source whose node is on this computer. Call it before the first read.
func (s *Source) DisableCompression() { s.coding = uncompressed }

// privatePoolBytes is the memory for a transfer over a connection that no daemon shares.
const privatePoolBytes = 64 << 20

// Pool returns the memory for reading from the source.
func (s *Source) Pool() *readahead.Pool {
	if shared, ok := underlying(s.conn).(interface{ ReadPool() *readahead.Pool }); ok && shared.ReadPool() != nil {
		return shared.ReadPool()
	}
	return readahead.NewPool(privatePoolBytes, func() time.Duration { return 0 })
}

// underlying returns a connection without its timeouts.
func underlying(conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	if c, ok := conn.(timeoutConn); ok {
		return underlying(c.ClientConnInterface)
	}
	return conn
}

type timeoutConn struct {
	grpc.ClientConnInterface
	limit time.Duration
}

func (c timeoutConn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	return c.ClientConnInterface.Invoke(ctx, method, request, reply, opts...)
}

// State returns the volume's state hash.
func (s *Source) State() leaf.State { return s.state }

// Scheme returns the leaf scheme in which the volume is compared.
func (s *Source) Scheme() leaf.Scheme { return s.scheme }

// Received returns the compressed size of the blocks that were fetched so far.
func (s *Source) Received() int64 { return s.received.Load() }

// Totals returns the uncompressed size of the blocks that came from the provider so far, and of
// those that came from near.
func (s *Source) Totals() (fetched, near int64) { return s.fetched.Load(), s.reused.Load() }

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

// DataFrom returns the first offset in [off, end) at which the volume may have data, or end. A
// range counts as data if the provider gives no usable answer. The requests start small, because
// the node scans much of the range of each.
func (s *Source) DataFrom(ctx context.Context, off, end int64) int64 {
	for step, stop := int64(compareBlocks*leaf.BlockSize), min(end, s.size); off < stop; step = min(16*step, extentBytesMax) {
		reply, err := s.extents(ctx, &rpc.PointExtentsRequest{Offset: off, Length: min(step, stop-off), Limit: 2})
		if err != nil || len(reply.GetExtents()) == 0 {
			return off
		}
		for _, x := range reply.GetExtents() {
			if target.ExtentKind(x.GetKind()) == target.Data || x.GetOffset() != off || x.GetLength() <= 0 {
				return off
			}
			off += x.GetLength()
		}
	}

	return end
}

// DataBytes returns the size of the volume without its holes.
func (s *Source) DataBytes(ctx context.Context) (n int64, _ error) {
	for off := int64(0); off < s.size; {
		reply, err := s.extents(ctx, &rpc.PointExtentsRequest{
			Offset: off,
			Length: min(extentBytesMax, s.size-off),
			Limit:  4096,
		})
		if err != nil {
			return 0, err
		}

		start := off
		for _, x := range reply.GetExtents() {
			if off += x.GetLength(); target.ExtentKind(x.GetKind()) == target.Data {
				n += x.GetLength()
			}
		}

		if off <= start {
			return 0, fmt.Errorf("the provider lists no extent at offset %d", start)
		}
	}

	return n, nil
}

func (s *Source) extents(ctx context.Context, r *rpc.PointExtentsRequest) (*rpc.PointExtentsReply, error) {
	r.Point, r.Volume = s.point, s.volume.UUID[:]
	return rpc.NewProviderClient(s.conn).PointExtents(ctx, r)
}
