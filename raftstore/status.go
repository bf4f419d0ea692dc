package raftstore

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// statusService describes the cluster, and notes what gateways say of themselves when they ask.
type statusService struct {
	raft     *consensus.Server
	reports  *members.Reports
	copies   copies
	contacts *contact.Book
	reunion  *consensus.Reunion
}

// Status implements rpc.ProviderServer.
func (s *statusService) Status(ctx context.Context, r *rpc.StatusRequest) (*rpc.StatusReply, error) {
	hearGateway(s.contacts, port.Caller(ctx), r)
	st, err := s.describe(ctx)
	if s.reunion.Removed() {
		return nil, s.raft.NotLeader() // it would describe a cluster of the past, without a majority
	}
	return st, err
}

// describe describes the cluster as this node knows it. Other nodes are asked for their share; one that does not answer
// within two seconds is unreachable.
func (s *statusService) describe(ctx context.Context) (*rpc.StatusReply, error) {
	cluster := s.raft.Cluster()
	index, err := s.raft.Applied()
	if err != nil {
		return nil, err
	}
	addr, leader := s.raft.Core().LeaderWithID()
	r := &rpc.StatusReply{
		Cluster: cluster.UUID[:], Node: s.raft.Name(), Leader: port.NodeName(raft.Server{ID: leader}), LeaderAddress: string(addr),
		AppliedIndex: index,
	}
	var reports []*peer.ReportReply
	r.Nodes, reports = s.reports.NodeStatus(ctx, r.Leader)
	held := members.MostStored(reports)
	for _, g := range consensus.View(s.raft, (*meta.State).Groups) {
		gs, err := s.groupStatus(g)
		if err != nil {
			return nil, err
		}
		gs.HeldBytes = held[g.ID]
		heard := s.contacts.Of(g.GatewayName, members.Listened(reports))
		gs.Contact = consensus.View(s.raft, func(st *meta.State) *rpc.Contact { return groupContact(st, g, heard) })
		gs.Kept = consensus.View(s.raft, func(st *meta.State) *rpc.Kept { return keptOf(st, g, gs.HeldBytes) })
		r.Groups = append(r.Groups, gs)
	}
	return r, nil
}

func (s *statusService) groupStatus(g meta.Group) (*rpc.GroupStatus, error) {
	m := &rpc.GroupStatus{
		Group: g.ID.UUID[:], Name: g.Name, Head: rpc.FromPoint(g.Head), Number: g.Number, Term: g.Term,
		Gateway: g.Gateway[:], GatewayName: g.GatewayName, KeepLast: g.KeepLast, Points: uint64(g.Points), Replicas: g.Replicas,
		Verified:   rpc.FromPoint(s.copies.Verified(g.ID)),
		QuotaBytes: consensus.View(s.raft, func(st *meta.State) uint64 { return st.QuotaOf(g.ID) }),
	}
	if err := s.copies.Err(g.ID); err != nil {
		m.IngestError = err.Error()
	}
	if g.Head.IsZero() {
		return m, nil
	}
	head := consensus.View(s.raft, func(st *meta.State) meta.Entry { return st.PointsOf(g.ID).Head() })
	c, err := head.Commit()
	if err != nil {
		return nil, fmt.Errorf("head of group %s: %w", g.ID, err)
	}
	m.Volumes, m.HeadTime = fromVolumes(c.Volumes), head.Time
	return m, nil
}

// groupContact is what c, the contact with its gateway, means for a group.
func groupContact(s *meta.State, g meta.Group, c contact.Contact) *rpc.Contact {
	m := &rpc.Contact{State: string(c.State)}
	if c.Stamp != 0 {
		m.AgeMs = proto.Int64(c.Age.Milliseconds())
	}
	told := c.Report != nil && c.Report.Group == g.ID.UUID
	// The sessions only suggest a cutover, so a gateway's own word comes first. A group that was recovered without its holder had none.
	cutOver := s.Left(g.ID) && !g.Gateway.IsZero()
	if told {
		cutOver = c.Report.Moved
		m.LagMs = proto.Int64(c.Report.Lag.Milliseconds())
	}
	switch {
	case cutOver || g.Gateway == chain.FailedOver(g.ID) || chain.HandedOver(g.Head, g.Gateway):
		m.State = string(contact.Moved)
	case s.Roster().Banned(meta.Bearer{Role: rights.Gateway, Name: g.GatewayName}):
		m.State = string(contact.Revoked)
	}
	return m
}

// hearGateway notes a call for the status, if a gateway makes it.
func hearGateway(book *contact.Book, who port.Identity, r *rpc.StatusRequest) {
	switch {
	case who.Role != rights.Gateway:
	case r.GetGateway() == nil:
		book.Hear(who.Name, nil)
	default:
		book.Hear(who.Name, members.ToGatewayReport(r.GetGateway()))
	}
}
