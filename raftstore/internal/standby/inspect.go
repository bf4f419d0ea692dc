package standby

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// Places describes the places of this node's future disks.
type Places interface {
	InspectPlace(disk.Spec) *rpc.Place
	DiskCandidates(gateway string, taken []string) []disk.Candidate
}

// inspect describes the place of a disk at the node that AddDisk would choose.
func (s *DiskService) inspect(ctx context.Context, r *rpc.DisksRequest) (*rpc.DisksReply, error) {
	d, err := toDisk(r.GetInspect())
	if err != nil {
		return nil, err
	}

	if !port.Forwarded(ctx) {
		if err := s.raft.RequireLeader(ctx); err != nil {
			return nil, err
		}
	}

	if who := port.Caller(ctx); who.Role == rights.Gateway && !consensus.View(s.raft, func(st *meta.State) bool { return st.HasOwned(d.Group, who.Name) }) {
		return nil, fmt.Errorf("%w: group %s of gateway %s", rpc.ErrUnknown, d.Group, who.Name)
	}
	if d.Node == "" || d.Node == s.raft.Name() || port.Forwarded(ctx) {
		return &rpc.DisksReply{Place: s.places.InspectPlace(convert.DiskSpec(d))}, nil
	}

	node, err := s.raft.Node(d.Node)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, port.PeerStatusTimeout)
	defer cancel()

	reply, err := port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.DisksReply, error) {
		return rpc.NewProviderClient(cc).Disks(ctx, r)
	})
	if err != nil { // the client would retry an error until its deadline
		return &rpc.DisksReply{Place: &rpc.Place{Error: fmt.Sprintf("node %s does not answer: %v", d.Node, err)}}, nil
	}
	return &rpc.DisksReply{Place: reply.GetPlace()}, nil
}
