package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// RemoteReplicas fetches wire packs and ranges of points that this node lacks from the other
// replicas of a group.
type RemoteReplicas struct {
	raft  *consensus.Server
	peers *port.Peers
}

// NewRemoteReplicas returns a new RemoteReplicas.
func NewRemoteReplicas(raft *consensus.Server, peers *port.Peers) *RemoteReplicas {
	return &RemoteReplicas{raft: raft, peers: peers}
}

var (
	_ replica.ChangeLister = (*RemoteReplicas)(nil)
	_ replica.ClassLister  = (*RemoteReplicas)(nil)
)

func fromPeers[Rep any](ctx context.Context, r *RemoteReplicas, p ident.Point, ask func(context.Context, rpc.ProviderClient) (Rep, error)) (Rep, error) {
	return AskReplicas(ctx, r, p, fmt.Errorf("%w: point %s", replica.ErrNotIngested, p), ask)
}

// AskReplicas calls ask on the other replicas of a point's group until one succeeds. why is the
// reason that this node cannot answer. The error also matches replica.ErrNoReplica if every replica
// answered that it lacks the point, or replica.ErrNoGoodCopy if all those that have it reported
// damage.
func AskReplicas[Rep any](ctx context.Context, r *RemoteReplicas, p ident.Point, why error,
	ask func(context.Context, rpc.ProviderClient) (Rep, error),
) (Rep, error) {
	var none Rep
	at, err := consensus.Try(r.raft, func(st *meta.State) (meta.Replicas, error) { return st.ReplicasOf(p.Group) })
	if err != nil {
		return none, err
	}

	nowhere, lost := true, true
	for _, node := range at {
		if node.ID == r.raft.ID() {
			continue
		}
		rep, err := port.Call(ctx, r.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (Rep, error) {
			return ask(ctx, rpc.NewProviderClient(cc))
		})
		if err == nil {
			return rep, nil
		}
		why, nowhere = errors.Join(why, fmt.Errorf("%s: %w", node.Name, err)), nowhere && errors.Is(err, rpc.ErrNotIngested)
		lost = lost && (errors.Is(err, rpc.ErrNotIngested) || errors.Is(err, rpc.ErrDamaged))
	}

	if lost && !nowhere {
		why = errors.Join(why, replica.ErrNoGoodCopy)
	}
	if nowhere && errors.Is(why, replica.ErrNotIngested) {
		why = errors.Join(why, replica.ErrNoReplica)
	}
	return none, why
}

// ReadPoint implements replica.Peer.
func (r *RemoteReplicas) ReadPoint(ctx context.Context, p ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error) {
	m, err := fromPeers(ctx, r, p, func(ctx context.Context, c rpc.ProviderClient) (*rpc.ReadPointReply, error) {
		return c.ReadPoint(ctx, &rpc.ReadPointRequest{
			Point:  rpc.FromPoint(p),
			Volume: v.UUID[:],
			Offset: off,
			Length: uint32(n),
		})
	})
	return m.GetData(), err
}

// Leaves implements replica.Peer.
func (r *RemoteReplicas) Leaves(
	ctx context.Context, p ident.Point, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int,
) ([]leaf.Leaf, error) {
	m, err := fromPeers(ctx, r, p, func(ctx context.Context, c rpc.ProviderClient) (*rpc.LeavesReply, error) {
		return c.Leaves(ctx, &rpc.LeavesRequest{
			Point:  rpc.FromPoint(p),
			Volume: v.UUID[:],
			First:  first,
			Count:  uint32(count),
			Scheme: rpc.FromScheme(scheme),
		})
	})
	if err != nil {
		return nil, err
	}

	b := m.GetLeaves()
	out := make([]leaf.Leaf, len(b)/8)
	for i := range out {
		out[i] = leaf.Leaf(binary.LittleEndian.Uint64(b[8*i:]))
	}

	return out, nil
}

// Extents implements replica.Peer.
func (r *RemoteReplicas) Extents(ctx context.Context, p ident.Point, v ident.VolumeID, off, n int64) ([]target.Extent, error) {
	m, err := fromPeers(ctx, r, p, func(ctx context.Context, c rpc.ProviderClient) (*rpc.PointExtentsReply, error) {
		return c.PointExtents(ctx, &rpc.PointExtentsRequest{
			Point:  rpc.FromPoint(p),
			Volume: v.UUID[:],
			Offset: off,
			Length: n,
		})
	})
	return convert.ToExtents(m.GetExtents()), err
}

// Changes implements replica.ChangeLister.
func (r *RemoteReplicas) Changes(ctx context.Context, p, since ident.Point, v ident.VolumeID, off, n int64) (replica.Explanation, error) {
	x, err := r.explain(ctx, p, &rpc.ExplainPointRequest{
		Point:  rpc.FromPoint(p),
		Since:  rpc.FromPoint(since),
		Volume: v.UUID[:],
		Offset: off,
		Length: n,
	})
	x.Since = since
	return x, err
}

// Content implements replica.ClassLister.
func (r *RemoteReplicas) Content(ctx context.Context, p ident.Point, v ident.VolumeID, off, n int64) (replica.Explanation, error) {
	return r.explain(ctx, p, &rpc.ExplainPointRequest{
		Point:   rpc.FromPoint(p),
		Content: true,
		Volume:  v.UUID[:],
		Offset:  off,
		Length:  n,
	})
}

func (r *RemoteReplicas) explain(ctx context.Context, p ident.Point, q *rpc.ExplainPointRequest) (replica.Explanation, error) {
	m, err := fromPeers(ctx, r, p, func(ctx context.Context, c rpc.ProviderClient) (*rpc.ExplainPointReply, error) {
		return c.ExplainPoint(ctx, q)
	})
	if err != nil {
		return replica.Explanation{}, err
	}

	x := replica.Explanation{Omitted: m.GetOmitted(), End: m.GetEnd()}
	for _, c := range m.GetChunks() {
		x.Changes = append(x.Changes, replica.Change{
			Off:   c.GetOffset(),
			Len:   c.GetLength(),
			Class: classify.Class(c.GetClass()),
			Zero:  c.GetZero(),
		})
	}

	return x, nil
}

// FetchPack fetches a wire pack from another replica. It returns packs.ErrNotFound only if every
// replica answered that it lacks the pack or that its copy is damaged, because another attempt
// cannot help then. Otherwise it returns the errors of the calls.
func (r *RemoteReplicas) FetchPack(ctx context.Context, group ident.GroupID, id pack.ID) ([]byte, error) {
	p, err := consensus.Try(r.raft, func(s *meta.State) (meta.Replicas, error) { return s.ReplicasOf(group) })
	if err != nil {
		return nil, err
	}

	var errs []error
	for _, from := range p {
		if from.ID == r.raft.ID() {
			continue
		}
		b, err := r.fetchFrom(ctx, from, group, id)
		if err == nil {
			return b, nil
		}
		if !errors.Is(err, rpc.ErrUnknown) && !errors.Is(err, rpc.ErrDamaged) {
			errs = append(errs, fmt.Errorf("%s: %w", from.Name, err))
		}
	}

	if len(errs) == 0 {
		return nil, fmt.Errorf("%w: %s, of which no replica of group %s has an intact copy", packs.ErrNotFound, id, group)
	}
	return nil, fmt.Errorf("fetch pack %s: %w", id, errors.Join(errs...))
}

func (r *RemoteReplicas) fetchFrom(ctx context.Context, from meta.Node, group ident.GroupID, id pack.ID) ([]byte, error) {
	d, err := port.Call(ctx, r.peers, from.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.PackData, error) {
		return rpc.FetchPack(ctx, cc, &rpc.FetchPackRequest{Group: group.UUID[:], Id: id[:]})
	})
	if err != nil {
		return nil, err
	}
	if _, err := pack.Open(d.Data, id); err != nil {
		return nil, err
	}
	return d.Data, nil
}
