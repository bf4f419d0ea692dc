package status

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/watch"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Copies is the part of the node's local copies that reports how far each group is ingested.
type Copies interface {
	Verified(group ident.GroupID) ident.Point
	Err(group ident.GroupID) error
}

// Service describes the cluster, and records the reports that gateways send with their status
// calls.
type Service struct {
	raft     *consensus.Server
	reports  *members.Reports
	copies   Copies
	contacts *contact.Tracker
	now      func() time.Time

	editions watch.Versions[describedGroup]
	recent   watch.Recent[nodeReports]
}

// nodeReports is the result of members.Reports.NodeStatus.
type nodeReports struct {
	nodes   []*rpc.NodeStatus
	reports []*peer.ReportReply
}

// New returns a new Service.
func New(raft *consensus.Server, reports *members.Reports, copies Copies, contacts *contact.Tracker,
	now func() time.Time) *Service {
	return &Service{
		raft:     raft,
		reports:  reports,
		copies:   copies,
		contacts: contacts,
		now:      now,
	}
}

// Status implements rpc.ProviderServer.
func (s *Service) Status(ctx context.Context, r *rpc.StatusRequest) (*rpc.StatusReply, error) {
	if err := checkReport(r.GetGateway()); err != nil {
		return nil, err
	}

	recordGatewayCall(s.contacts, port.Caller(ctx), r)
	if err := s.raft.AwaitReplay(ctx); err != nil {
		return nil, err
	}

	st, err := s.Describe(ctx, port.Caller(ctx).Key.Subject, r)
	if s.raft.Discovery.Removed() {
		return nil, s.raft.NotLeader() // a removed node would describe an outdated cluster without a majority
	}
	return st, err
}

// checkReport bounds the size of a gateway's report, which every node stores and relays.
func checkReport(m *rpc.GatewayReport) error {
	if n := len(m.GetMore()); n > rpc.MaxGatewayGroups {
		return fmt.Errorf("%w: a report on %d groups, at most %d", rpc.ErrBadRequest, n, rpc.MaxGatewayGroups)
	}
	n := len(m.GetPolicies())
	for _, p := range m.GetPolicies() {
		n += len(p.GetExempt())
	}
	if n > rpc.MaxPolicyEntries {
		return fmt.Errorf("%w: a report with %d policies and exempt volumes, at most %d", rpc.ErrBadRequest, n, rpc.MaxPolicyEntries)
	}
	return nil
}

// Describe describes the cluster as this node knows it, as far as who may see it. It asks the other
// nodes for their reports. A node that does not answer within two seconds counts as unreachable.
func (s *Service) Describe(ctx context.Context, who meta.Subject, q *rpc.StatusRequest) (*rpc.StatusReply, error) {
	cluster := s.raft.Cluster()
	index, err := s.raft.Applied()
	if err != nil {
		return nil, err
	}

	addr, leader := s.raft.Core().LeaderWithID()
	r := &rpc.StatusReply{
		Cluster:       cluster.UUID[:],
		Node:          s.raft.Name(),
		Leader:        port.NodeName(raft.Server{ID: leader}),
		LeaderAddress: string(addr),
		AppliedIndex:  index,
		MinimumDays:   consensus.View(s.raft, (*meta.State).MinimumDays),
		Level:         consensus.View(s.raft, (*meta.State).Level),
		Defaults:      consensus.View(s.raft, defaultsOf),
	}

	if s.raft.Leading() {
		r.Clock = s.now().UnixNano()
	}

	var reports []*peer.ReportReply
	if q.GetWatch() {
		r.Nodes, reports = s.recentNodeStatus(ctx, r.Leader)
	} else {
		only, _ := rpc.ToGroup(q.GetOnly()) // zero unless the caller asks for one group
		r.Nodes, reports = s.reports.NodeStatus(ctx, r.Leader, only)
	}

	if q.GetNoGroups() {
		return r, nil
	}

	r.LeafKeyObstacle = consensus.View(s.raft, members.LeafKeyObstacle)
	if who.Role != rights.Gateway {
		r.Hosts = consensus.View(s.raft, (*meta.State).HostRecords)
	}

	groups := s.groups(who, q, reports)
	readability := members.ReadabilityIn(r.Nodes, reports)
	for _, g := range groups {
		of := readability(g.id, g.status.GetReplicas())
		g.status.Stuck, g.status.UnverifiedMs = of.Stuck(), of.Unverified().Milliseconds()
		g.status.Stalled = of.Stalled()
		g.status.StalledReplicas = of.StalledReplicas(g.status.GetReplicas())
		g.status.Lost = of.LostRanges()
	}

	if q.GetWatch() {
		groups, r.Edition, r.Changes = s.editions.Next(who, q.GetSince(), groups, describedGroup.content)
	}

	for _, g := range groups {
		if !g.head.Point.IsZero() {
			c, err := g.head.Commit()
			if err != nil {
				return nil, fmt.Errorf("head of group %s: %w", g.id, err)
			}
			g.status.Volumes = convert.FromVolumes(c.Volumes)
		}
		if r.Changes && g.status.GetMachine().GetVersion() <= q.GetKnownMachines() {
			g.status.Machine = nil
		}
		r.Groups = append(r.Groups, g.status)
	}

	return r, nil
}

// recentNodeStatus is members.Reports.NodeStatus for callers that poll.
func (s *Service) recentNodeStatus(ctx context.Context, leader string) (nodes []*rpc.NodeStatus, reports []*peer.ReportReply) {
	shared := s.recent.Get(time.Now(), consensus.View(s.raft, (*meta.State).GroupCount), func() (r nodeReports, complete bool) {
		r.nodes, r.reports = s.reports.NodeStatus(ctx, leader, ident.GroupID{})
		return r, !slices.Contains(r.reports, nil)
	})
	for _, n := range shared.nodes {
		n = proto.CloneOf(n) // the reply is filtered for its caller
		n.Leader = n.GetName() == leader
		nodes = append(nodes, n)
	}
	return nodes, shared.reports
}

// describedGroup is the status of a group without its volumes, which are decoded only if the group
// is sent.
type describedGroup struct {
	id     ident.GroupID
	status *rpc.GroupStatus
	head   meta.Entry // zero: there is none, or the caller may not see its volumes
}

// content returns the key and the content for watch.Versions. The head in the status stands for the
// volumes. The key changes when the volumes or the machine's record become visible, so that the
// group is sent again.
func (g describedGroup) content() (key []byte, m proto.Message) {
	return strconv.AppendBool(strconv.AppendBool(g.id.UUID[:], g.head.Point.IsZero()), g.status.Machine == nil), g.status
}

// recentContact is the age up to which a watching caller sees a gateway's last call as current.
// Gateways call once a second.
const recentContact = 1500 * time.Millisecond

// groups describes the groups that q asks for.
func (s *Service) groups(who meta.Subject, q *rpc.StatusRequest, reports []*peer.ReportReply) (out []describedGroup) {
	stored, listened := members.MostStored(reports), members.ListeningTime(reports)
	contacts := make(map[string]contact.Contact)
	journals := journalsIn(reports)
	s.raft.Read(func(st *meta.State) {
		groups := requestedGroups(st, q)
		out = make([]describedGroup, 0, len(groups))

		for _, g := range groups {
			foreign := who.Role == rights.Gateway && !st.HasOwned(g.ID, who.Name)
			if foreign && q.GetOwn() {
				continue
			}

			heard, known := contacts[g.GatewayName]
			if !known {
				heard = s.contacts.Of(g.GatewayName, listened)
				if who == (meta.Subject{Role: rights.Gateway, Name: g.GatewayName}) || q.GetWatch() && heard.Age < recentContact {
					heard.Age = 0 // otherwise the milliseconds would mark every group as changed
				}
				contacts[g.GatewayName] = heard
			}

			head := st.PointsOf(g.ID).Head()
			d := describedGroup{
				id: g.ID,
				status: &rpc.GroupStatus{
					Group:       g.ID.UUID[:],
					Name:        g.Name,
					Head:        rpc.FromPoint(g.Head),
					HeadTime:    head.Time,
					Number:      g.Number,
					Term:        g.Term,
					Gateway:     g.Gateway[:],
					GatewayName: g.GatewayName,
					KeepLast:    g.KeepLast,
					Points:      uint64(g.Points),
					Replicas:    g.Replicas,
					QuotaBytes:  st.QuotaOf(g.ID),
					HeldBytes:   stored[g.ID],
					Contact:     GroupContact(st, g, heard),
					Kept:        keptOf(st, g, stored[g.ID]),
				},
			}

			describeJournals(d.status.Kept, journals[g.ID])
			if !foreign {
				d.head = head
			}
			if !foreign || rights.SeesMachine(st, g, who.Name) {
				d.status.Machine = st.MachineRecord(g.ID)
			}

			out = append(out, d)
		}
	})

	for _, g := range out {
		g.status.Verified = rpc.FromPoint(s.copies.Verified(g.id))
		if err := s.copies.Err(g.id); err != nil {
			g.status.IngestError = err.Error()
		}
	}

	return out
}

// requestedGroups returns all groups, or the only one that q names if it exists.
func requestedGroups(st *meta.State, q *rpc.StatusRequest) []meta.Group {
	if len(q.GetOnly()) == 0 {
		return st.Groups()
	}

	id, _ := rpc.ToGroup(q.GetOnly()) // no group has an invalid ID
	g, err := st.Group(id)
	if err != nil {
		return nil
	}
	return []meta.Group{g}
}

// GroupContact returns a group's contact status, given the contact c with its gateway.
func GroupContact(s *meta.State, g meta.Group, c contact.Contact) *rpc.Contact {
	m := &rpc.Contact{State: string(c.State)}
	if c.Stamp != 0 {
		m.AgeMs = proto.Int64(c.Age.Milliseconds())
	}

	if c.Report != nil {
		m.ClockAheadSeconds = c.Report.ClockAheadSeconds
	}

	said, reported := c.Report.Of(g.ID.UUID)
	if policy, ok := c.Report.PolicyOf(g.ID.UUID); ok {
		m.Policy, reported = members.FromPolicy(policy), reported && !policy.Retired
	}
	if s.Retired(g.ID) { // as if the gateway had already given the group up
		m.Policy, reported = &rpc.GroupPolicy{Retired: true, Standby: "none"}, false
	}

	// Sessions only suggest a cutover, so the gateway's own report takes precedence. A group that
	// was recovered without its owner had no cutover.
	cutOver := said.Moved
	if reported {
		m.LagMs = proto.Int64(said.Lag.Milliseconds())
	} else {
		cutOver = s.HasNoWriter(g.ID) && !g.Gateway.IsZero()
	}

	switch {
	case cutOver || chain.MayBeSyntheticOwner(g.Gateway) && g.Gateway == chain.FailedOver(g.ID) || chain.HandedOver(g.Head, g.Gateway):
		m.State = string(contact.Moved)
	case s.Roster().Banned(meta.Subject{Role: rights.Gateway, Name: g.GatewayName}):
		m.State = string(contact.Revoked)
	}

	return m
}

// recordGatewayCall records a status call if the caller is a gateway.
func recordGatewayCall(book *contact.Tracker, who port.Identity, r *rpc.StatusRequest) {
	switch {
	case who.Role != rights.Gateway:
	case r.GetGateway() == nil:
		book.Record(who.Name, nil)
	default:
		book.Record(who.Name, members.ToGatewayReport(r.GetGateway(), r.GetGateway().GetMore(), r.GetGateway().GetPolicies()))
	}
}

// keptOf describes how far back a group's points reach, and its retention lock. stored is the
// group's size in bytes.
func keptOf(s *meta.State, g meta.Group, stored uint64) *rpc.Kept {
	k := &rpc.Kept{
		Oldest:       s.PointsOf(g.ID).Oldest(),
		LockDays:     g.LockDays,
		LockedPoints: uint32(len(s.PointsOf(g.ID).Locked())),
		OldDefault:   g.Origin == meta.RuleOutdated,
		Adopted:      g.Origin == meta.RuleAdopted,
		Rule:         convert.FromRetention(s.RuleOf(g.ID), s.JournalOf(g.ID)),
		MinimumDays:  s.MinimumDays(),
		DefaultRule:  s.FollowsDefault(g.ID),
	}

	if r, ok := s.PointsOf(g.ID).Refusal(); ok {
		k.Refused = &rpc.RefusedDeletion{Gateway: r.Gateway, Action: r.Action, Time: r.Time}
	}

	k.Growth, _ = s.PointsOf(g.ID).Growth(stored)
	return k
}

func defaultsOf(s *meta.State) *rpc.Defaults {
	d := s.Defaults()
	return &rpc.Defaults{
		Rule:       convert.FromRetention(s.DefaultRule(), s.DefaultJournalLength()),
		RuleChosen: d.HasRule,
		Standby:    &rpc.StandbyDefault{Directory: d.StandbyDirectory, Node: d.StandbyNode},
	}
}
