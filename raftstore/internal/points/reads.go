package points

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Limits of what one call may ask for.
const (
	readBytesMax   = 4 << 20
	leavesMax      = 1 << 18
	deletesMax     = 1 << 14
	extentBytesMax = 1 << 40
	extentsMax     = 1 << 19 // in one reply
	extentsStep    = 16 << 30
)

// Copies is the part of the node's local copies that opens points for reading.
type Copies interface {
	Point(p ident.Point) (store.PointReader, error)
	MissingPoints(group ident.GroupID) replica.MissingPoints
}

// ReadService reads points from this node's copies, or else from another replica. It changes
// nothing.
type ReadService struct {
	raft    *consensus.Server
	copies  Copies
	remote  *store.RemoteReplicas
	reports *members.Reports
	damages func() []*rpc.Damage // the ranges that the node's last scrub could not repair
	log     *slog.Logger
}

// NewReadService returns a new ReadService.
func NewReadService(raft *consensus.Server, copies Copies, remote *store.RemoteReplicas, reports *members.Reports,
	damages func() []*rpc.Damage, log *slog.Logger,
) *ReadService {
	return &ReadService{raft: raft, copies: copies, remote: remote, reports: reports, damages: damages, log: log}
}

// ReadPoint implements rpc.ProviderServer.
func (s *ReadService) ReadPoint(ctx context.Context, r *rpc.ReadPointRequest) (*rpc.ReadPointReply, error) {
	v, err := convert.ToVolume(r.GetVolume())
	if err != nil {
		return nil, err
	}
	if r.GetOffset() < 0 || r.GetLength() > readBytesMax {
		return nil, fmt.Errorf("%w: %d bytes at %d, at most %d", rpc.ErrBadRequest, r.GetLength(), r.GetOffset(), readBytesMax)
	}

	return serveAt(ctx, s, r.GetPoint(), func(rd store.PointReader) (*rpc.ReadPointReply, error) {
		b := make([]byte, r.GetLength())
		err := rd.ReadAt(v, b, r.GetOffset())
		return &rpc.ReadPointReply{Data: b}, err
	}, func(ctx context.Context, c rpc.ProviderClient) (*rpc.ReadPointReply, error) {
		return c.ReadPoint(ctx, r)
	})
}

// PointExtents implements rpc.ProviderServer.
func (s *ReadService) PointExtents(ctx context.Context, r *rpc.PointExtentsRequest) (*rpc.PointExtentsReply, error) {
	v, err := convert.ToVolume(r.GetVolume())
	if err != nil {
		return nil, err
	}
	if r.GetOffset() < 0 || r.GetLength() < 0 || r.GetLength() > extentBytesMax {
		return nil, fmt.Errorf("%w: %d bytes at %d", rpc.ErrBadRequest, r.GetLength(), r.GetOffset())
	}

	return serveAt(ctx, s, r.GetPoint(), func(rd store.PointReader) (*rpc.PointExtentsReply, error) {
		l, err := extentsOf(rd, v, r.GetOffset(), r.GetLength(), int(r.GetLimit()))
		reply := &rpc.PointExtentsReply{Extents: convert.FromExtents(l)}
		if err == nil && r.GetLost() {
			reply.Lost, err = s.lostRanges(ctx, rd, r.GetPoint(), v)
		}
		return reply, err
	}, func(ctx context.Context, c rpc.ProviderClient) (*rpc.PointExtentsReply, error) {
		return c.PointExtents(ctx, r)
	})
}

// extentsOf describes a range with at most limit extents. If there would be more, the last one
// covers the rest and is reported as data. It stops scanning once the limit is reached.
func extentsOf(rd store.PointReader, v ident.VolumeID, off, n int64, limit int) ([]target.Extent, error) {
	if limit <= 0 || limit > extentsMax {
		limit = extentsMax
	}

	var out []target.Extent
	for end := off + n; off < end && len(out) <= limit; off += extentsStep {
		list, err := rd.Extents(v, off, min(extentsStep, end-off))
		if err != nil {
			return nil, err
		}

		if last := len(out) - 1; last >= 0 && len(list) > 0 && out[last].Kind == list[0].Kind {
			out[last].Len += list[0].Len
			list = list[1:]
		}

		if out = append(out, list...); len(out) > limit || len(out) == limit && off+extentsStep < end {
			last := &out[limit-1]
			last.Len, last.Kind = end-last.Off, target.Data
			return out[:limit], nil
		}
	}

	return out, nil
}

// Leaves implements rpc.ProviderServer.
func (s *ReadService) Leaves(ctx context.Context, r *rpc.LeavesRequest) (*rpc.LeavesReply, error) {
	v, err := convert.ToVolume(r.GetVolume())
	if err != nil {
		return nil, err
	}
	if r.GetCount() > leavesMax || r.GetFirst() > 1<<50 {
		return nil, fmt.Errorf("%w: %d leaves at %d, at most %d", rpc.ErrBadRequest, r.GetCount(), r.GetFirst(), leavesMax)
	}

	scheme, err := rpc.ToScheme(r.GetScheme())
	if err != nil {
		return nil, err
	}

	var failed error // a local read error, which another replica's answer must not hide
	return serveAt(ctx, s, r.GetPoint(), func(rd store.PointReader) (*rpc.LeavesReply, error) {
		leavesOf := func(v ident.VolumeID, first uint64, count int) ([]leaf.Leaf, error) {
			return rd.Leaves(ctx, v, scheme, first, count)
		}
		switch {
		case r.GetRead():
			leavesOf = func(v ident.VolumeID, first uint64, count int) ([]leaf.Leaf, error) {
				return readLeaves(ctx, rd, v, scheme, first, count)
			}
		case r.GetReadable():
			leavesOf = func(v ident.VolumeID, first uint64, count int) ([]leaf.Leaf, error) {
				return rd.ReadableLeaves(ctx, v, scheme, first, count)
			}
		}

		l, err := leavesOf(v, r.GetFirst(), int(r.GetCount()))
		if r.GetRead() {
			failed = err
		}

		b := make([]byte, 0, 8*len(l))
		for _, x := range l {
			b = binary.LittleEndian.AppendUint64(b, uint64(x))
		}

		return &rpc.LeavesReply{Leaves: b}, err
	}, func(ctx context.Context, c rpc.ProviderClient) (*rpc.LeavesReply, error) {
		if failed != nil {
			return nil, failed
		}
		return c.Leaves(ctx, r)
	})
}

// readStep is how many blocks readLeaves reads at a time.
const readStep = 256

// readLeaves hashes the bytes that are stored for count blocks, the last of which may be short.
func readLeaves(ctx context.Context, rd store.PointReader, v ident.VolumeID, scheme leaf.Scheme, first uint64,
	count int) ([]leaf.Leaf, error) {
	d, err := rd.Device(v)
	if err != nil {
		return nil, err
	}

	off, size := int64(first)*leaf.BlockSize, d.Size()
	n := max(0, min(int64(count)*leaf.BlockSize, size-off))
	if err := target.CheckRange(off, n, size); err != nil {
		return nil, err
	}

	extents, err := rd.Extents(v, off, n)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(extents, func(x target.Extent) bool { return x.Kind == target.Data }) {
		return make([]leaf.Leaf, (n+leaf.BlockSize-1)/leaf.BlockSize), nil
	}

	out := make([]leaf.Leaf, 0, count)
	buf := make([]byte, min(count, readStep)*leaf.BlockSize)
	for len(out) < count && off < size {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		p := buf[:min(int64(len(buf)), int64(count-len(out))*leaf.BlockSize, size-off)]
		if err := rd.ReadStored(v, p, off); err != nil {
			return nil, err
		}
		out = scheme.Append(out, off/leaf.BlockSize, p)
		off += int64(len(p))
	}

	return out, nil
}

// serveAt answers a call about a point from this node's copy, or forwards it to the group's
// replicas one after the other. A forwarded call is not forwarded again.
func serveAt[Rep any](ctx context.Context, s *ReadService, m *rpc.Point, here func(store.PointReader) (Rep, error),
	there func(context.Context, rpc.ProviderClient) (Rep, error),
) (Rep, error) {
	var none Rep
	p, err := convert.ToPoint(m)
	if err != nil {
		return none, err
	}

	rd, err := s.copies.Point(p)
	if err == nil {
		var rep Rep
		if rep, err = here(rd); err == nil {
			return rep, nil
		}
		if port.Forwarded(ctx) || !errors.Is(convert.Translate(err), rpc.ErrDamaged) {
			return none, err
		}
		s.log.Error("copy of a point cannot be read, asking another replica", "point", p, "err", err)
	} else if port.Forwarded(ctx) {
		return none, err
	}

	rep, err := store.AskReplicas(ctx, s.remote, p, err, there)
	if errors.Is(err, replica.ErrNotIngested) { // the caller would retry for ever
		return none, s.explainMissing(ctx, p, err)
	}
	return rep, err
}

// explainMissing replaces the error of a read if no replica is about to store the point p. It asks
// the other nodes only if this one is not.
func (s *ReadService) explainMissing(ctx context.Context, p ident.Point, missing error) error {
	g, err := consensus.Try(s.raft, func(st *meta.State) (meta.Group, error) { return st.Group(p.Group) })
	number := consensus.View(s.raft, func(st *meta.State) uint64 { return st.Number(p) })
	if err != nil || number == 0 {
		return missing
	}

	own := s.copies.MissingPoints(p.Group)
	advancing := own.Stuck == nil && own.Stalled == nil && len(own.Gaps) == 0
	if advancing && slices.Contains(g.Replicas, s.raft.Name()) {
		return missing
	}

	replicas := s.reports.AskReadability(ctx, g)
	if errors.Is(missing, replica.ErrNoReplica) && replicas.Lost(number) {
		return fmt.Errorf("%w: point %d was committed, but no node could store it; use an earlier or a later point", rpc.ErrLost, p.End)
	}
	if stalled := replicas.Stalled(); stalled != nil && number > stalled.GetNumber() {
		return fmt.Errorf("%w: no node has stored point %d, because %s; use an earlier point", rpc.ErrStalled, p.End, stalled.StallCause())
	}
	return missing
}

// explainMax limits the number of chunks in one reply.
const explainMax = 1 << 16

// ExplainPoint implements rpc.ProviderServer.
func (s *ReadService) ExplainPoint(ctx context.Context, r *rpc.ExplainPointRequest) (*rpc.ExplainPointReply, error) {
	p, err := convert.ToPoint(r.GetPoint())
	if err != nil {
		return nil, err
	}

	e, err := consensus.Try(s.raft, func(st *meta.State) (meta.Entry, error) { return st.Find(p) })
	if err != nil {
		return nil, err
	}

	c, err := e.Commit()
	if err != nil {
		return nil, err
	}
	if len(r.GetVolume()) == 0 {
		return &rpc.ExplainPointReply{Volumes: convert.FromVolumes(c.Volumes)}, nil
	}

	v, err := convert.ToVolume(r.GetVolume())
	if err != nil {
		return nil, err
	}
	if r.GetOffset() < 0 || r.GetLength() < 0 {
		return nil, fmt.Errorf("%w: %d bytes at %d", rpc.ErrBadRequest, r.GetLength(), r.GetOffset())
	}

	limit := int(r.GetLimit())
	if limit == 0 || limit > explainMax {
		limit = explainMax
	}

	since, err := rpc.ToPoint(r.GetSince())
	if err != nil {
		return nil, fmt.Errorf("%w: since: %w", rpc.ErrBadRequest, err)
	}

	return serveAt(ctx, s, r.GetPoint(), func(rd store.PointReader) (*rpc.ExplainPointReply, error) {
		list := rd.Explain
		switch {
		case r.GetContent():
			list = rd.Content
		case !since.IsZero():
			list = func(ctx context.Context, v ident.VolumeID, off, n int64, limit int) (replica.Explanation, error) {
				return rd.ExplainSince(ctx, v, since, off, n, limit)
			}
		}

		x, err := list(ctx, v, r.GetOffset(), r.GetLength(), limit)
		if err != nil {
			return nil, err
		}

		m := fromExplanation(r.GetVolume(), x)
		m.Volumes = convert.FromVolumes(c.Volumes)
		return m, nil
	}, func(ctx context.Context, c rpc.ProviderClient) (*rpc.ExplainPointReply, error) {
		return c.ExplainPoint(ctx, r)
	})
}

func fromExplanation(volume []byte, x replica.Explanation) *rpc.ExplainPointReply {
	m := &rpc.ExplainPointReply{Omitted: x.Omitted, Complete: x.Complete, End: x.End, Since: rpc.FromPoint(x.Since)}
	for _, c := range x.Changes {
		m.Chunks = append(m.Chunks, &rpc.ExplainedChunk{
			Volume: volume,
			Offset: c.Off,
			Length: c.Len,
			Class:  uint32(c.Class),
			Zero:   c.Zero,
		})
	}

	for class, t := range x.Totals {
		if t.Chunks > 0 {
			m.Totals = append(m.Totals, &rpc.ExplainedTotal{Class: uint32(class), Chunks: t.Chunks, Bytes: t.Bytes})
		}
	}

	return m
}
