package raftstore

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// contactsFile is where a node keeps its contact.Book.
const contactsFile = "gateways.json"

// keepContacts opens the node's book of gateways, and keeps it until the node closes.
func keepContacts(n *Node) *contact.Book {
	book, path := contact.NewBook(time.Now), n.path(contactsFile)
	if err := book.Load(path); err != nil {
		n.log.Warn("when gateways were last heard is not known any more", "file", path, "err", err)
	}
	n.wg.Add(1)
	go func() {
		defer n.wg.Done()
		book.Keep(n.ctx, path, n.log)
	}()
	return book
}

// Contact asks all members when they last heard a gateway. It takes two seconds if one of them is frozen.
func (n *Node) Contact(ctx context.Context, gateway string) contact.Contact {
	_, reports := n.nodeStatus(ctx, "")
	return n.contacts.Of(gateway, listened(reports))
}

// listened is for how long the cluster would have heard a gateway, by one report for each member, nil of those that do not answer.
// It is 0 when the gateway may be talking to nodes that do not tell: to a majority out of reach, or to one of an older version.
func listened(reports []*peer.ReportReply) time.Duration {
	var longest int64
	answered := 0
	for _, r := range reports {
		if r == nil {
			continue
		}
		if r.ListenedMs == nil {
			return 0
		}
		answered, longest = answered+1, max(longest, r.GetListenedMs())
	}
	if 2*answered < len(reports) {
		return 0
	}
	return time.Duration(longest) * time.Millisecond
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
	case s.Roster().Banned(meta.Bearer{Role: string(roleGateway), Name: g.GatewayName}):
		m.State = string(contact.Revoked)
	}
	return m
}

// gatewayReport is what the messages that carry a contact.Report have in common.
type gatewayReport interface {
	GetGroup() []byte
	GetLagMs() int64
	GetMoved() bool
	GetLeaving() bool
}

func toGatewayReport(m gatewayReport) *contact.Report {
	group, _ := rpc.ToUUID(m.GetGroup()) // zero: it has none open
	return &contact.Report{Group: group, Lag: max(time.Duration(m.GetLagMs())*time.Millisecond, 0), Moved: m.GetMoved(), Leaving: m.GetLeaving()}
}

// hearGateway notes a call for the status, if a gateway makes it.
func hearGateway(book *contact.Book, who identity, r *rpc.StatusRequest) {
	switch {
	case who.role != roleGateway:
	case r.GetGateway() == nil:
		book.Hear(who.name, nil)
	default:
		book.Hear(who.name, toGatewayReport(r.GetGateway()))
	}
}

func fromCalls(calls []contact.Call) []*peer.GatewayCall {
	out := make([]*peer.GatewayCall, len(calls))
	for i, c := range calls {
		m := &peer.GatewayCall{Gateway: c.Gateway, Stamp: c.Stamp, AgeMs: c.Age.Milliseconds()}
		if r := c.Report; r != nil {
			m.Group, m.LagMs, m.Moved, m.Leaving = r.Group[:], r.Lag.Milliseconds(), r.Moved, r.Leaving
		}
		out[i] = m
	}
	return out
}

func toCalls(calls []*peer.GatewayCall) []contact.Call {
	out := make([]contact.Call, len(calls))
	for i, m := range calls {
		out[i] = contact.Call{Gateway: m.GetGateway(), Stamp: m.GetStamp(), Age: time.Duration(m.GetAgeMs()) * time.Millisecond}
		if len(m.GetGroup()) > 0 {
			out[i].Report = toGatewayReport(m)
		}
	}
	return out
}
