package replicate

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Content reads the content of points from the provider. Every call blocks until it is answered or
// ctx ends. It is safe for concurrent use.
type Content interface {
	// Leaves returns count leaves of a volume at a point, starting at block first. The range must
	// lie within the volume. Where the point has another scheme, the provider hashes its content.
	Leaves(ctx context.Context, p ident.Point, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int) ([]leaf.Leaf, error)

	// ReadPoint returns n bytes of a volume at a point, at most readBytesMax.
	ReadPoint(ctx context.Context, p ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error)

	// SignBlocks returns the signatures or leaves of some blocks, as package signature defines them.
	SignBlocks(ctx context.Context, q *rpc.SignBlocksRequest) (*rpc.SignBlocksReply, error)

	// Source returns the volume v at a point, as blocksync.SourceAt does.
	Source(p ident.Point, v chain.VolumeState, near blocksync.Reader) *blocksync.Source

	// Retain names p, the newest point of its group, so that retention does not delete it. If p
	// already has a name, the name stays unchanged.
	Retain(ctx context.Context, p ident.Point, name string) error
}

// readBytesMax is the size of the longest read from the provider.
const readBytesMax = blockdiff.RunBytesMax

var _ Content = (*Remote)(nil)

// Leaves implements Content.
func (r *Remote) Leaves(ctx context.Context, p ident.Point, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int) ([]leaf.Leaf, error) {
	reply, err := r.calls.Leaves(ctx, &rpc.LeavesRequest{
		Point:  rpc.FromPoint(p),
		Volume: v.UUID[:],
		First:  first,
		Count:  uint32(count),
		Scheme: rpc.FromScheme(scheme),
	})
	if err != nil {
		return nil, fmt.Errorf("leaves of volume %s at block %d: %w", v, first, err)
	}

	b := reply.GetLeaves()
	if len(b) != 8*count {
		return nil, fmt.Errorf("%w: %d bytes for %d leaves of volume %s", rpc.ErrDamaged, len(b), count, v)
	}
	return blockdiff.Decode(b), nil
}

// ReadPoint implements Content.
func (r *Remote) ReadPoint(ctx context.Context, p ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error) {
	reply, err := r.calls.ReadPoint(ctx, &rpc.ReadPointRequest{
		Point:  rpc.FromPoint(p),
		Volume: v.UUID[:],
		Offset: off,
		Length: uint32(n),
	})
	if err != nil {
		return nil, fmt.Errorf("volume %s at %d+%d: %w", v, off, n, err)
	}
	if len(reply.GetData()) != n {
		return nil, fmt.Errorf("%w: %d bytes for %d of volume %s", rpc.ErrDamaged, len(reply.GetData()), n, v)
	}
	return reply.GetData(), nil
}

// Source implements Content.
func (r *Remote) Source(p ident.Point, v chain.VolumeState, near blocksync.Reader) *blocksync.Source {
	return blocksync.SourceAt(r.client, p, v, near)
}

// Retain implements Content.
func (r *Remote) Retain(ctx context.Context, p ident.Point, name string) error {
	reply, err := r.calls.Points(ctx, &rpc.PointsRequest{Group: p.Group.UUID[:], Limit: 1})
	if err != nil {
		return fmt.Errorf("looking for point %s: %w", p, err)
	}

	for _, known := range reply.GetPoints() {
		if at, err := rpc.ToPoint(known.GetPoint()); err == nil && at == p && known.GetName() != "" {
			return nil
		}
	}

	if _, err = r.calls.NamePoint(ctx, &rpc.NamePointRequest{Point: rpc.FromPoint(p), Name: name}); err != nil {
		return fmt.Errorf("keeping point %s: %w", p, err)
	}
	return nil
}

// PointView is a View of a volume at a point of the provider. Beyond size it yields zeroes.
type PointView struct {
	ctx     context.Context // context of the operation that uses the view
	content Content
	point   ident.Point
	volume  ident.VolumeID
	size    int64       // bytes
	scheme  leaf.Scheme // in which it is compared
}

// NewPointView returns a view of volume v, which has size bytes at point p. Its reads end when ctx
// does.
func NewPointView(ctx context.Context, calls rpc.ProviderClient, p ident.Point, v ident.VolumeID, size int64) *PointView {
	return &PointView{ctx, &Remote{calls: calls}, p, v, size, leaf.Scheme{}}
}

// ReadAt fills p with the content at byte offset off.
func (v *PointView) ReadAt(p []byte, off int64) error {
	n := max(0, min(int64(len(p)), v.size-off))
	clear(p[n:])

	for p = p[:n]; len(p) > 0; {
		step := min(len(p), readBytesMax)
		b, err := v.content.ReadPoint(v.ctx, v.point, v.volume, off, step)
		if err != nil {
			return err
		}
		copy(p, b)
		p, off = p[step:], off+int64(step)
	}

	return nil
}

// In returns a view of the same volume whose leaves have the given scheme.
func (v PointView) In(scheme leaf.Scheme) *PointView {
	v.scheme = scheme
	return &v
}

// Leaves returns the source of the volume's block hashes. They are XXH3 unless the view is a result
// of In.
func (v *PointView) Leaves() blockdiff.Source {
	return blockdiff.Padded(func(ctx context.Context, first, count int64) ([]leaf.Leaf, error) {
		return v.content.Leaves(ctx, v.point, v.volume, v.scheme, uint64(first), int(count))
	}, v.size)
}

// source returns the volume for a comparison.
func (v *PointView) source() *blocksync.Source {
	return v.content.Source(v.point, chain.VolumeState{Volume: v.volume, Size: v.size, Scheme: v.scheme}, nil)
}
