package members

import (
	"context"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
)

// Contact asks all members for their latest contact with a gateway. It takes two seconds if a
// member hangs.
func (h *Reports) Contact(ctx context.Context, gateway string) contact.Contact {
	_, reports := h.NodeStatus(ctx, "", ident.GroupID{})
	return h.contacts.Of(gateway, ListeningTime(reports))
}

// ListeningTime returns how long the cluster has been able to notice calls from a gateway. reports
// has one entry per member, which is nil for an unreachable one. The result is 0 if the gateway
// could be calling nodes that do not report it: an unreachable majority, or a node of an older
// version.
func ListeningTime(reports []*peer.ReportReply) time.Duration {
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

// Interfaces shared by the protobuf messages that carry a contact.Report.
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
		GetClockAheadSeconds() int64
	}
	groupPolicy interface {
		GetGroup() []byte
		GetLagLimitMs() int64
		GetStandby() string
		GetExempt() [][]byte
		GetRetired() bool
		GetMigrating() bool
	}
)

func toGroupReport(m groupReport) contact.GroupReport {
	group, _ := rpc.ToUUID(m.GetGroup()) // zero if the gateway has no open group
	return contact.GroupReport{
		Group: group,
		Lag:   max(time.Duration(m.GetLagMs())*time.Millisecond, 0),
		Moved: m.GetMoved(),
	}
}

func toPolicy(m groupPolicy) contact.Policy {
	group, _ := rpc.ToUUID(m.GetGroup()) // zero for the default
	p := contact.Policy{
		Group:     group,
		LagLimit:  max(time.Duration(m.GetLagLimitMs())*time.Millisecond, 0),
		Retired:   m.GetRetired(),
		Migrating: m.GetMigrating(),
	}

	if s := m.GetStandby(); len(s) <= standbyBytesMax {
		p.Standby = s
	}

	for _, b := range m.GetExempt() {
		if volume, err := rpc.ToUUID(b); err == nil {
			p.Exempt = append(p.Exempt, volume)
		}
	}

	return p
}

// standbyBytesMax bounds a text that a gateway chooses and every node stores.
const standbyBytesMax = 16

// FromPolicy converts a policy to its protobuf form, without the group's ID.
func FromPolicy(p contact.Policy) *rpc.GroupPolicy {
	m := &rpc.GroupPolicy{
		LagLimitMs: p.LagLimit.Milliseconds(),
		Standby:    p.Standby,
		Retired:    p.Retired,
		Migrating:  p.Migrating,
	}
	for _, volume := range p.Exempt {
		m.Exempt = append(m.Exempt, volume[:])
	}
	return m
}

// ToGatewayReport converts a gateway's status report from its protobuf form.
func ToGatewayReport[G groupReport, P groupPolicy](m gatewayReport, more []G, policies []P) *contact.Report {
	first := toGroupReport(m)
	r := &contact.Report{
		Group:    first.Group,
		Lag:      first.Lag,
		Moved:    first.Moved,
		Leaving:  m.GetLeaving(),
		Complete: m.GetComplete(),

		ClockAheadSeconds: m.GetClockAheadSeconds(),
	}

	for _, g := range more {
		r.More = append(r.More, toGroupReport(g))
	}

	for _, p := range policies {
		r.Policies = append(r.Policies, toPolicy(p))
	}

	return r
}

// FromCalls converts calls to their protobuf form, for sending to another node.
func FromCalls(calls []contact.Call) []*peer.GatewayCall {
	out := make([]*peer.GatewayCall, len(calls))
	for i, c := range calls {
		m := &peer.GatewayCall{Gateway: c.Gateway, Stamp: c.Stamp, AgeMs: c.Age.Milliseconds()}
		if r := c.Report; r != nil {
			m.Group, m.LagMs, m.Moved, m.Leaving = r.Group[:], r.Lag.Milliseconds(), r.Moved, r.Leaving
			m.Complete = r.Complete
			m.ClockAheadSeconds = r.ClockAheadSeconds
			for _, g := range r.More {
				m.More = append(m.More, &peer.CallGroup{Group: g.Group[:], LagMs: g.Lag.Milliseconds(), Moved: g.Moved})
			}

			for _, p := range r.Policies {
				x := FromPolicy(p)
				m.Policies = append(m.Policies, &peer.CallPolicy{
					Group:      p.Group[:],
					LagLimitMs: x.LagLimitMs,
					Standby:    x.Standby,
					Exempt:     x.Exempt,
					Retired:    x.Retired,
					Migrating:  x.Migrating,
				})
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
		out[i] = contact.Call{
			Gateway: m.GetGateway(),
			Stamp:   m.GetStamp(),
			Age:     time.Duration(m.GetAgeMs()) * time.Millisecond,
		}
		if len(m.GetGroup()) > 0 {
			out[i].Report = ToGatewayReport(m, m.GetMore(), m.GetPolicies())
		}
	}

	return out
}
