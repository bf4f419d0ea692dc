package pointtest

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/binary"
	"maps"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Provider is a connection to a cluster with one group. Its fields must not change during a call.
type Provider struct {
	grpc.ClientConnInterface

	Scheme   leaf.Scheme  // of the volumes in the next commits
	Hashed   atomic.Int64 // blocks that were read for their leaves
	Damaged  ranges.Set   // unreadable in every volume
	Scrubbed bool         // Damaged is known
	Bytes    atomic.Int64 // of all requests and replies

	points  []map[ident.UUID][]byte
	schemes []leaf.Scheme // of points
}

// VolumeID returns the ID of the volume with a name.
func VolumeID(name string) ident.VolumeID { return ident.VolumeID{UUID: md5.Sum([]byte(name))} }

// Commit creates a point from copies of the volumes. A test may increase the sizes in the result,
// which appends a hole.
func (p *Provider) Commit(volumes map[string][]byte) *rpc.PointInfo {
	stored := map[ident.UUID][]byte{}
	p.points = append(p.points, stored)
	p.schemes = append(p.schemes, p.Scheme)

	info := &rpc.PointInfo{Point: rpc.FromPoint(ident.Point{Group: ident.GroupID{UUID: ident.UUID{1}}, End: ident.Seq(len(p.points))})}
	for _, name := range slices.Sorted(maps.Keys(volumes)) {
		id, data := VolumeID(name), bytes.Clone(volumes[name])
		var state leaf.State
		for b := uint64(0); b*leaf.BlockSize < uint64(len(data)); b++ {
			state = state.Replace(id, b, 0, leafAt(p.Scheme, data, b))
		}

		hash := state.Bytes()
		stored[id.UUID] = data

		info.Volumes = append(info.Volumes, &rpc.VolumeState{
			Volume:    id.UUID[:],
			Name:      name,
			Size:      int64(len(data)),
			BlockSize: 512,
			StateHash: hash[:],
			Scheme:    rpc.FromScheme(p.Scheme),
		})
	}

	return info
}

// Delete deletes a point.
func (p *Provider) Delete(point *rpc.Point) { p.points[point.GetEnd()-1] = nil }

// blockAt returns a block, padded with zeroes.
func blockAt(data []byte, block uint64) (content [leaf.BlockSize]byte) {
	copy(content[:], data[min(block*leaf.BlockSize, uint64(len(data))):])
	return content
}

func leafAt(scheme leaf.Scheme, data []byte, block uint64) leaf.Leaf {
	content := blockAt(data, block)
	return scheme.Of(int64(block), content[:])
}

func (p *Provider) volume(point *rpc.Point, id []byte) []byte {
	return p.points[point.GetEnd()-1][ident.UUID(id)]
}

// Invoke implements grpc.ClientConnInterface.
func (p *Provider) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) (err error) {
	var result proto.Message
	switch blocks := (blocksync.Server{Points: p}); r := request.(type) {
	case *rpc.CompareBlocksRequest:
		result, err = blocks.CompareBlocks(ctx, r)
	case *rpc.SumBlocksRequest:
		result, err = blocks.SumBlocks(ctx, r)
	case *rpc.ReadBlocksRequest:
		result, err = blocks.ReadBlocks(ctx, r)
	case *rpc.ChangedBlocksRequest:
		result, err = blocks.ChangedBlocks(ctx, r)
	case *rpc.LeavesRequest:
		result, err = p.Leaves(ctx, r)
	case *rpc.ReadPointRequest:
		result, err = p.ReadPoint(ctx, r)
	case *rpc.ExplainPointRequest:
		result, err = p.ExplainPoint(ctx, r)
	case *rpc.PointExtentsRequest:
		result = p.extents(r)
	}

	if err == nil {
		p.Bytes.Add(int64(proto.Size(request.(proto.Message)) + proto.Size(result)))
		proto.Merge(reply.(proto.Message), result)
	}

	return err
}

// Leaves implements blocksync.Points.
func (p *Provider) Leaves(_ context.Context, r *rpc.LeavesRequest) (*rpc.LeavesReply, error) {
	scheme, err := rpc.ToScheme(r.Scheme)
	if err != nil {
		return nil, err
	}

	reply, data := &rpc.LeavesReply{}, p.volume(r.Point, r.Volume)
	for block := int64(r.First); block < int64(r.First)+int64(r.Count); block++ {
		l := leafAt(scheme, data, uint64(block))
		if l != 0 && scheme.KeyAt(block) != p.schemes[r.Point.End-1].KeyAt(block) {
			if p.Damaged.Touches(target.Range{Off: block * leaf.BlockSize, Len: leaf.BlockSize}) {
				return nil, rpc.ErrDamaged
			}
			p.Hashed.Add(1)
		}
		reply.Leaves = binary.LittleEndian.AppendUint64(reply.Leaves, uint64(l))
	}
	return reply, nil
}

// ReadPoint implements blocksync.Points.
func (p *Provider) ReadPoint(_ context.Context, r *rpc.ReadPointRequest) (*rpc.ReadPointReply, error) {
	if p.Damaged.Touches(target.Range{Off: r.Offset, Len: int64(r.Length)}) {
		return nil, rpc.ErrDamaged
	}
	return &rpc.ReadPointReply{Data: p.volume(r.Point, r.Volume)[r.Offset:][:r.Length]}, nil
}

// ExplainPoint implements blocksync.Points. Its pages are short, so that callers must ask several
// times.
func (p *Provider) ExplainPoint(_ context.Context, r *rpc.ExplainPointRequest) (*rpc.ExplainPointReply, error) {
	reply := &rpc.ExplainPointReply{}
	if p.points[r.Point.End-1] == nil {
		return nil, rpc.ErrUnknown
	} else if r.Volume == nil {
		return reply, nil
	} else if r.Since.End > r.Point.End {
		return nil, rpc.ErrBadRequest
	}

	now, before := p.volume(r.Point, r.Volume), p.volume(r.Since, r.Volume)
	reply.End = int64(len(now))

	for off := r.Offset; off < reply.End && reply.Omitted == 0; off += leaf.BlockSize {
		switch b := uint64(off / leaf.BlockSize); {
		case blockAt(now, b) == blockAt(before, b):
		case len(reply.Chunks) == 16:
			reply.Omitted++
		default:
			reply.Chunks = append(reply.Chunks, &rpc.ExplainedChunk{Offset: off, Length: min(leaf.BlockSize, reply.End-off)})
		}
	}

	return reply, nil
}

func (p *Provider) extents(r *rpc.PointExtentsRequest) *rpc.PointExtentsReply {
	kind := target.Data
	if r.Offset >= int64(len(p.volume(r.Point, r.Volume))) {
		kind = target.Hole
	}
	reply := &rpc.PointExtentsReply{Extents: []*rpc.Extent{{Offset: r.Offset, Length: r.Length, Kind: uint32(kind)}}}
	for _, x := range p.Damaged {
		if p.Scrubbed {
			reply.Lost = append(reply.Lost, &rpc.Extent{Offset: x.Off, Length: x.Len})
		}
	}
	return reply
}
