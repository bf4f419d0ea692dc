package seedservice

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/signature"
)

const sampleTimeout = 5 * time.Minute

// Offer returns p with the closest seed of each disk as its local content, which can be read until
// ctx ends. s may be nil.
func (s *Service) Offer(ctx context.Context, p vmrestore.Point) vmrestore.Point {
	if s == nil || s.Set.Empty() {
		return p
	}

	p.Disks = slices.Clone(p.Disks)

	for i, d := range p.Disks {
		id, _ := rpc.ToUUID(d.Volume.GetVolume()) // the node refuses an invalid ID
		closest, err := s.Set.Closest(ctx, ident.VolumeID{UUID: id}, d.Volume.GetSize(), func(blocks []int64) ([]leaf.Leaf, error) {
			return fetchLeaves(ctx, p, d.Volume, blocks)
		})
		switch {
		case err != nil:
			s.proc.Event("warning", "seed.unused", fmt.Sprintf("volume %s cannot be compared with the seeds, so its data crosses the link: %v", d.Volume.GetName(), err))
		case closest == nil:
		case d.Near == nil:
			p.Disks[i].Near = closest
		default:
			p.Disks[i].Near = vmrestore.Fallback{First: closest, Second: d.Near}
		}
	}

	return p
}

func fetchLeaves(ctx context.Context, p vmrestore.Point, v *rpc.VolumeState, blocks []int64) (leaves []leaf.Leaf, _ error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()

	for part := range slices.Chunk(blocks, signature.BlocksMax) {
		reply, err := rpc.NewSignaturesClient(p.Conn).SignBlocks(ctx, &rpc.SignBlocksRequest{
			Point:  p.ID,
			Volume: v.GetVolume(),
			Size:   v.GetSize(),
			Runs:   signature.Runs(part),
			Leaves: true,
		})
		if err != nil {
			return nil, err
		}
		if n := len(reply.GetHashes()); n != len(part)*leaf.EntryBytes {
			return nil, fmt.Errorf("the node has sent %d bytes of hashes for %d blocks", n, len(part))
		}

		leaves = append(leaves, blockdiff.Decode(reply.GetHashes())...)
	}

	return leaves, nil
}
