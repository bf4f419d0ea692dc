package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// Join implements rpc.ProviderServer.
func (s *server) Join(ctx context.Context, r *rpc.JoinRequest) (*rpc.JoinReply, error) {
	node := meta.Node{Name: r.GetName(), ID: r.GetId(), Address: r.GetAddress()}
	if id := caller(ctx); id.name != node.Name {
		return nil, fmt.Errorf("%w: node %s asks to join as %q", rpc.ErrBadRequest, id.name, node.Name)
	}
	for _, t := range []string{node.Name, node.ID, node.Address} {
		if err := checkText("field of a node", t); err != nil {
			return nil, err
		}
	}
	if memberName(raft.Server{ID: raft.ServerID(node.ID)}) != node.Name || node.Address == "" {
		return nil, fmt.Errorf("%w: node %q with ID %q at %q", rpc.ErrBadRequest, node.Name, node.ID, node.Address)
	}
	if err := s.requireLeader(ctx); err != nil {
		return nil, err
	}
	if need := view(s.fsm, (*meta.State).Level); r.GetLevel() < need { // it would count for the majority, and apply nothing
		return nil, fmt.Errorf("%w: node %s asks to join, and does not apply level %d of the metadata", rpc.ErrTooOld, node.Name, need)
	}
	if err := s.registrar.replacing(ctx, node, caller(ctx).key); err != nil {
		return nil, err
	}
	if err := s.admit(node); err != nil {
		return nil, err
	}
	if err := s.registrar.joining(ctx, caller(ctx).key); err != nil {
		return nil, err
	}
	s.log.Info("node admitted", "name", node.Name, "id", node.ID, "address", node.Address)
	cluster := s.Cluster()
	return &rpc.JoinReply{Cluster: cluster.UUID[:]}, nil
}

// Remove implements rpc.ProviderServer.
func (s *server) Remove(ctx context.Context, r *rpc.RemoveRequest) (*rpc.RemoveReply, error) {
	if err := s.requireLeader(ctx); err != nil {
		return nil, err
	}
	if !r.GetForce() {
		if err := s.spared(ctx, r.GetName()); err != nil {
			return nil, err
		}
	}
	if err := s.expel(r.GetName()); err != nil {
		return nil, err
	}
	s.log.Info("node removed", "name", r.GetName())
	return &rpc.RemoveReply{}, nil
}

// Report implements peer.PeerServer.
func (s *server) Report(_ context.Context, r *peer.ReportRequest) (*peer.ReportReply, error) {
	s.contacts.Merge(toCalls(r.GetCalls()))
	return s.report(), nil
}

// report is what this node tells the leader, or itself.
func (n *Node) report() *peer.ReportReply {
	held := n.StoreUsage()
	index, _ := n.fsm.applied()
	r := &peer.ReportReply{AppliedIndex: index, Packs: uint64(held.WirePacks + held.Packs), PackBytes: uint64(held.WirePackBytes + held.PackBytes),
		Level: level, WireFormat: formatMax, KeepLastSet: n.opt.keepLastSet}
	r.DiskBytes, r.FreeBytes = diskRoom(n.opt.DataDir)
	for _, id := range n.strayPacks() {
		r.Strays = append(r.Strays, id[:])
	}
	n.reportObjects(r)
	n.reportFaults(r)
	r.Calls, r.ListenedMs = fromCalls(n.contacts.Calls()), proto.Int64(n.contacts.Listened().Milliseconds())
	pins := make(map[ident.GroupID][]uint64)
	for _, d := range n.copies.Disks() {
		if d.Number > 0 {
			pins[d.Spec.Group] = append(pins[d.Spec.Group], d.Number)
		}
	}
	for _, g := range view(n.fsm, (*meta.State).Groups) {
		if view(n.fsm, func(s *meta.State) bool { return s.Follows(n.opt.Name, g.ID) }) {
			r.Groups = append(r.Groups, &peer.GroupReport{Group: g.ID.UUID[:], Verified: n.verified(g.ID), Pinned: pins[g.ID],
				Held: n.held(g.ID)})
		}
	}
	return r
}

// Status implements rpc.ProviderServer.
func (s *server) Status(ctx context.Context, r *rpc.StatusRequest) (*rpc.StatusReply, error) {
	hearGateway(s.contacts, caller(ctx), r)
	st, err := s.Node.Status(ctx)
	if s.Removed() {
		return nil, s.notLeader() // it would describe a cluster of the past, without a majority
	}
	return st, err
}

// Status describes the cluster as this node knows it. Other nodes are asked for their share; one that does not answer
// within two seconds is unreachable.
func (n *Node) Status(ctx context.Context) (*rpc.StatusReply, error) {
	cluster := n.Cluster()
	index, err := n.fsm.applied()
	if err != nil {
		return nil, err
	}
	addr, leader := n.raft.LeaderWithID()
	r := &rpc.StatusReply{
		Cluster: cluster.UUID[:], Node: n.opt.Name, Leader: memberName(raft.Server{ID: leader}), LeaderAddress: string(addr),
		AppliedIndex: index,
	}
	var reports []*peer.ReportReply
	r.Nodes, reports = n.nodeStatus(ctx, r.Leader)
	held := mostHeld(reports)
	for _, g := range view(n.fsm, (*meta.State).Groups) {
		gs, err := n.groupStatus(g)
		if err != nil {
			return nil, err
		}
		gs.HeldBytes = held[g.ID]
		heard := n.contacts.Of(g.GatewayName, listened(reports))
		gs.Contact = view(n.fsm, func(s *meta.State) *rpc.Contact { return groupContact(s, g, heard) })
		gs.Kept = view(n.fsm, func(s *meta.State) *rpc.Kept { return keptOf(s, g, gs.HeldBytes) })
		r.Groups = append(r.Groups, gs)
	}
	return r, nil
}

// nodeStatus describes the members, and returns the report of each, nil of those that do not answer.
func (n *Node) nodeStatus(ctx context.Context, leader string) ([]*rpc.NodeStatus, []*peer.ReportReply) {
	voters := make(map[string]bool)
	for _, v := range n.voters() {
		voters[string(v.ID)] = true
	}
	nodes := view(n.fsm, (*meta.State).Nodes)
	out := make([]*rpc.NodeStatus, len(nodes))
	reports := make([]*peer.ReportReply, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		out[i] = &rpc.NodeStatus{
			Name: node.Name, Id: node.ID, Address: node.Address, Voter: voters[node.ID], Leader: node.Name == leader,
		}
		wg.Add(1)
		go func() {
			defer wg.Done()
			rep, err := n.reportOf(ctx, node)
			if leader == "" && errors.Is(err, rpc.ErrRevoked) {
				n.noteRemoved(node.Address)
			}
			if err != nil {
				out[i].Error = err.Error()
				return
			}
			reports[i] = rep
			out[i].Reachable, out[i].Packs, out[i].PackBytes = true, rep.GetPacks(), rep.GetPackBytes()
			out[i].DiskBytes, out[i].FreeBytes = rep.GetDiskBytes(), rep.GetFreeBytes()
			out[i].Full, out[i].BucketError, out[i].BucketAdvice = rep.GetFull(), rep.GetBucketError(), rep.GetBucketAdvice()
		}()
	}
	wg.Wait()
	return out, reports
}

// mostHeld returns what each group holds on the node that holds most of it.
func mostHeld(reports []*peer.ReportReply) map[ident.GroupID]uint64 {
	held := make(map[ident.GroupID]uint64)
	for _, r := range reports {
		for _, g := range r.GetGroups() {
			if id, err := rpc.ToUUID(g.GetGroup()); err == nil {
				group := ident.GroupID{UUID: id}
				held[group] = max(held[group], g.GetHeld())
			}
		}
	}
	return held
}

// reportOf asks a node, this one too, for its report. The two tell each other which gateways they have heard.
func (n *Node) reportOf(ctx context.Context, node meta.Node) (*peer.ReportReply, error) {
	if node.ID == n.ID() {
		return n.report(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, peerStatusTimeout)
	defer cancel()
	return call(ctx, n.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*peer.ReportReply, error) {
		r, err := peer.NewPeerClient(cc).Report(ctx, &peer.ReportRequest{Calls: fromCalls(n.contacts.Calls())})
		n.contacts.Merge(toCalls(r.GetCalls()))
		return r, err
	})
}

func (n *Node) groupStatus(g meta.Group) (*rpc.GroupStatus, error) {
	m := &rpc.GroupStatus{
		Group: g.ID.UUID[:], Name: g.Name, Head: rpc.FromPoint(g.Head), Number: g.Number, Term: g.Term,
		Gateway: g.Gateway[:], GatewayName: g.GatewayName, KeepLast: g.KeepLast, Points: uint64(g.Points), Replicas: g.Replicas,
		Verified:   rpc.FromPoint(n.copies.Verified(g.ID)),
		QuotaBytes: view(n.fsm, func(s *meta.State) uint64 { return s.QuotaOf(g.ID) }),
	}
	if err := n.copies.Err(g.ID); err != nil {
		m.IngestError = err.Error()
	}
	if g.Head.IsZero() {
		return m, nil
	}
	head, err := try(n.fsm, func(s *meta.State) (meta.Entry, error) { return s.Head(g.ID) })
	if err != nil {
		return nil, err
	}
	c, err := head.Commit()
	if err != nil {
		return nil, fmt.Errorf("head of group %s: %w", g.ID, err)
	}
	m.Volumes, m.HeadTime = fromVolumes(c.Volumes), head.Time
	return m, nil
}
