package group

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// farewellTimeout is how long a gateway's end waits for the cluster to hear of it.
const farewellTimeout = 2 * time.Second

// SelfReport is what a gateway tells the cluster of itself with each look at it. Safe for concurrent use.
type SelfReport struct {
	groups  *Set
	stopped atomic.Bool // by an operator; a gateway that fails or starts anew is still waited for
}

// NewSelfReport returns the report on the groups in a set.
func NewSelfReport(groups *Set) *SelfReport {
	return &SelfReport{groups: groups}
}

func (r *SelfReport) Request() *rpc.StatusRequest {
	entries := r.groups.All()
	m := &rpc.GatewayReport{Complete: len(entries) > 0}
	for _, entry := range entries {
		st := entry.Current()
		l := &rpc.GroupLag{Group: st.ID.UUID[:]}
		if g := st.Group; g == nil { // what its log has is not known, and it must not pass for being up to date
			l.LagMs = max(time.Since(st.Opened).Milliseconds(), 1)
		} else {
			l.Moved = g.Moved()
			if p := g.Path.Pending(); !p.Oldest().IsZero() {
				l.LagMs = max(g.Proc.Clock.Now().Sub(p.Oldest()).Milliseconds(), 1)
			}
		}
		switch {
		case st.ID.IsZero():
		case entry.Name == api.DefaultGroup: // where nodes of every version look
			m.Group, m.LagMs, m.Moved = l.Group, l.LagMs, l.Moved
		case l.LagMs > 0 || l.Moved:
			m.More = append(m.More, l)
		}
	}
	return &rpc.StatusRequest{Gateway: m}
}

// Farewell tells the cluster that the gateway was stopped, if it was. It has to be the last call.
func (r *SelfReport) Farewell(calls rpc.ProviderClient) {
	if !r.stopped.Load() || len(r.groups.All()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), farewellTimeout)
	defer cancel()
	q := r.Request()
	q.Gateway.Leaving = true
	_, _ = calls.Status(ctx, q) // a cluster that does not hear it takes the gateway for silent, which is the safe side
}

// MarkStopped records that an operator is stopping the gateway.
func (r *SelfReport) MarkStopped() { r.stopped.Store(true) }
