package members

import (
	"context"
	"time"

	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
)

// Contact asks all members when they last heard a gateway. It takes two seconds if one of them is frozen.
func (h *Reports) Contact(ctx context.Context, gateway string) contact.Contact {
	_, reports := h.NodeStatus(ctx, "")
	return h.contacts.Of(gateway, Listened(reports))
}

// Listened is for how long the cluster would have heard a gateway, by one report for each member, nil of those that do not answer.
// It is 0 when the gateway may be talking to nodes that do not tell: to a majority out of reach, or to one of an older version.
func Listened(reports []*peer.ReportReply) time.Duration {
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

// What the messages that carry a contact.Report have in common.
type (
	groupReport interface {
		GetGroup() []byte
		GetLagMs() int64
		GetMoved() bool
	}
	gatewayReport interface {
		groupReport
		GetLeaving() bool
		GetComplete() bool
	}
)

func toGroupReport(m groupReport) contact.GroupReport {
	group, _ := rpc.ToUUID(m.GetGroup()) // zero: it has none open
	return contact.GroupReport{Group: group, Lag: max(time.Duration(m.GetLagMs())*time.Millisecond, 0), Moved: m.GetMoved()}
}

// ToGatewayReport reads what a gateway has said of itself.
func ToGatewayReport[G groupReport](m gatewayReport, more []G) *contact.Report {
	first := toGroupReport(m)
	r := &contact.Report{Group: first.Group, Lag: first.Lag, Moved: first.Moved, Leaving: m.GetLeaving(), Complete: m.GetComplete()}
	for _, g := range more {
		r.More = append(r.More, toGroupReport(g))
	}
	return r
}

// FromCalls writes calls for another node.
func FromCalls(calls []contact.Call) []*peer.GatewayCall {
	out := make([]*peer.GatewayCall, len(calls))
	for i, c := range calls {
		m := &peer.GatewayCall{Gateway: c.Gateway, Stamp: c.Stamp, AgeMs: c.Age.Milliseconds()}
		if r := c.Report; r != nil {
			m.Group, m.LagMs, m.Moved, m.Leaving = r.Group[:], r.Lag.Milliseconds(), r.Moved, r.Leaving
			m.Complete = r.Complete
			for _, g := range r.More {
				m.More = append(m.More, &peer.CallGroup{Group: g.Group[:], LagMs: g.Lag.Milliseconds(), Moved: g.Moved})
			}
		}
		out[i] = m
	}
	return out
}

// ToCalls is the reverse of FromCalls.
func ToCalls(calls []*peer.GatewayCall) []contact.Call {
	out := make([]contact.Call, len(calls))
	for i, m := range calls {
		out[i] = contact.Call{Gateway: m.GetGateway(), Stamp: m.GetStamp(), Age: time.Duration(m.GetAgeMs()) * time.Millisecond}
		if len(m.GetGroup()) > 0 {
			out[i].Report = ToGatewayReport(m, m.GetMore())
		}
	}
	return out
}
