package standby

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// candidates lists the places for standby disks at all nodes that answer. A forwarded call lists
// only those of this node.
func (s *DiskService) candidates(ctx context.Context, gateway string) *rpc.DisksReply {
	if who := port.Caller(ctx); who.Role == rights.Gateway {
		gateway = who.Name
	}
	if port.Forwarded(ctx) {
		return &rpc.DisksReply{Candidates: s.ownCandidates(gateway)}
	}

	nodes := consensus.View(s.raft, func(st *meta.State) []meta.Node { return st.Members.All() })
	lists := make([][]*rpc.DiskCandidate, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { lists[i] = s.candidatesAt(ctx, node, gateway) })
	}

	asking.Wait()
	return &rpc.DisksReply{Candidates: slices.Concat(lists...)}
}

func (s *DiskService) candidatesAt(ctx context.Context, node meta.Node, gateway string) []*rpc.DiskCandidate {
	if node.Name == s.raft.Name() {
		return s.ownCandidates(gateway)
	}

	ctx, cancel := context.WithTimeout(ctx, port.PeerStatusTimeout)
	defer cancel()

	reply, err := port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.DisksReply, error) {
		return rpc.NewProviderClient(cc).Disks(ctx, &rpc.DisksRequest{Candidates: true, ForGateway: gateway})
	})
	if err != nil {
		s.log.Debug("cannot list the places for standby disks", "node", node.Name, "err", err)
	}
	return reply.GetCandidates()
}

func (s *DiskService) ownCandidates(gateway string) (out []*rpc.DiskCandidate) {
	for _, c := range s.places.DiskCandidates(gateway, consensus.View(s.raft, s.takenDevices)) {
		out = append(out, &rpc.DiskCandidate{Node: s.raft.Name(), Place: c.Place, State: string(c.State), Size: c.Size})
	}
	return out
}

// takenDevices returns this node's devices that are standby disks, or that hold a machine after its
// failover or cutover.
func (s *DiskService) takenDevices(st *meta.State) (paths []string) {
	for _, d := range st.Disks.All() {
		if d.Node == s.raft.Name() && d.Kind == string(disk.Block) {
			paths = append(paths, d.Place)
		}
	}

	for _, g := range st.Groups() {
		for _, d := range st.MachineRecord(g.ID).GetLive().GetDisks() {
			if d.GetNode() == s.raft.Name() {
				paths = append(paths, d.GetPath())
			}
		}
	}

	return paths
}
