package dedup

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	// seedVolume marks a location in a seed. Its volume number is seedVolume plus the position of
	// the seed's node among the members. After a change of the members, such a location fails the
	// proof like any other outdated one.
	seedVolume = 1 << 31

	seedReadBlocks  = 256 // in one call of ReadSeed
	seedFindTimeout = 15 * time.Second
	seedReadTimeout = 2 * time.Minute
	surveyInterval  = 10 * time.Second
	surveyTimeout   = time.Second / 2 // queries wait for the survey
)

// SeedService finds and reads blocks in the seeds of all nodes. Gateways call the leader, which
// need not be the node to which a disk was carried.
type SeedService struct {
	raft  *consensus.Server
	peers *port.Peers
	local blockref.Seeds // may be nil

	mu       sync.Mutex
	surveyed time.Time
	holders  []string // the nodes that have seeds; replaced, never modified
}

// NewSeedService returns the service of a node. local may be nil.
func NewSeedService(raft *consensus.Server, peers *port.Peers, local blockref.Seeds) *SeedService {
	return &SeedService{raft: raft, peers: peers, local: local}
}

// FindInSeeds implements rpc.LendingServer.
func (s *SeedService) FindInSeeds(ctx context.Context, r *rpc.FindInSeedsRequest) (*rpc.FindInSeedsReply, error) {
	reply := &rpc.FindInSeedsReply{Seeded: s.local != nil && !s.local.Empty()}
	if !reply.Seeded || r.GetQuery() == nil {
		return reply, nil
	}

	leaves, blocks, err := parseQuery(r.GetQuery())
	if err != nil {
		return nil, err
	}

	volume, err := rpc.ToUUID(r.GetQuery().GetVolume())
	if err != nil {
		return nil, err
	}

	scheme, err := rpc.ToScheme(r.GetQuery().GetScheme())
	if err != nil {
		return nil, err
	}

	seed, hits := s.local.Find(ctx, blockref.SeedQuery{
		Gateway: r.GetGateway(),
		Volume:  ident.VolumeID{UUID: volume},
		Blocks:  blocks,
		Leaves:  leaves,
		Scheme:  scheme,
	})

	reply.Seed = seed
	for _, i := range hits {
		reply.Hits = append(reply.Hits, uint32(i))
	}

	return reply, nil
}

// ReadSeed implements rpc.LendingServer.
func (s *SeedService) ReadSeed(ctx context.Context, r *rpc.ReadSeedRequest) (*rpc.ReadSeedReply, error) {
	if s.local == nil || r.GetCount() > seedReadBlocks {
		return nil, fmt.Errorf("%w: %d blocks of seed %d", rpc.ErrBadRequest, r.GetCount(), r.GetSeed())
	}
	data := make([]byte, r.GetCount()*leaf.BlockSize)
	return &rpc.ReadSeedReply{Data: data}, s.local.Read(ctx, r.GetGateway(), r.GetSeed(), r.GetFirst(), data)
}

// find sets the places of the blocks that a seed has, and reports whether any node has seeds. A
// node that fails has no blocks.
func (s *SeedService) find(ctx context.Context, r *rpc.FindRequest, blocks []uint64, places []pack.Location) (seeded bool) {
	q, holders := &rpc.FindInSeedsRequest{Gateway: port.Caller(ctx).Name, Query: r}, s.survey(ctx)
	ctx, cancel := context.WithTimeout(ctx, seedFindTimeout)
	defer cancel()

	for position, node := range s.raft.Nodes() {
		if node.Name != s.raft.Name() && !slices.Contains(holders, node.Name) {
			continue
		}

		reply, _ := s.findAt(ctx, node, q)
		seeded = seeded || reply.GetSeeded()

		for _, i := range reply.GetHits() {
			if int(i) < len(places) {
				places[i] = pack.Location{
					Volume: seedVolume + uint32(position),
					Number: reply.GetSeed(),
					Block:  blocks[i],
				}
			}
		}
	}

	return seeded
}

// survey returns the nodes that have seeds. It asks them at most once per surveyInterval.
func (s *SeedService) survey(ctx context.Context) []string {
	s.mu.Lock()
	defer s.mu.Unlock()

	if time.Since(s.surveyed) < surveyInterval {
		return s.holders
	}

	var holders []string
	for _, node := range s.raft.Nodes() {
		limit := surveyTimeout
		if slices.Contains(s.holders, node.Name) { // a busy holder is worth waiting for
			limit *= 10
		}
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
		if reply, _ := s.findAt(limited, node, &rpc.FindInSeedsRequest{}); reply.GetSeeded() {
			holders = append(holders, node.Name)
		}
		cancel()
	}

	s.holders, s.surveyed = holders, time.Now()
	return holders
}

func (s *SeedService) findAt(ctx context.Context, node meta.Node, r *rpc.FindInSeedsRequest) (*rpc.FindInSeedsReply, error) {
	if node.Name == s.raft.Name() {
		return s.FindInSeeds(ctx, r)
	}
	return port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.FindInSeedsReply, error) {
		return rpc.NewLendingClient(cc).FindInSeeds(ctx, r)
	})
}

// read fills p with the blocks that start at a location from find. The caller must check the
// content.
func (s *SeedService) read(ctx context.Context, from pack.Location, p []byte) error {
	nodes, position, gateway := s.raft.Nodes(), int(from.Volume-seedVolume), port.Caller(ctx).Name
	if position >= len(nodes) {
		return fmt.Errorf("the node of seed %d has left the cluster", from.Number)
	}
	if nodes[position].Name == s.raft.Name() && s.local != nil {
		return s.local.Read(ctx, gateway, from.Number, from.Block, p)
	}

	ctx, cancel := context.WithTimeout(ctx, seedReadTimeout)
	defer cancel()

	for part := range slices.Chunk(p, seedReadBlocks*leaf.BlockSize) {
		r := &rpc.ReadSeedRequest{
			Gateway: gateway,
			Seed:    from.Number,
			First:   from.Block,
			Count:   uint32(len(part) / leaf.BlockSize),
		}

		reply, err := port.Call(ctx, s.peers, nodes[position].Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.ReadSeedReply, error) {
			return rpc.NewLendingClient(cc).ReadSeed(ctx, r)
		})
		if err != nil {
			return err
		}

		copy(part, reply.GetData())
		from.Block += seedReadBlocks
	}

	return nil
}
