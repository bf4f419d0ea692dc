package appliance

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// farewellTimeout is how long a gateway's end waits for the cluster to hear of it.
const farewellTimeout = 2 * time.Second

// selfReport is what a gateway tells the cluster of itself with each look at it. Safe for concurrent use.
type selfReport struct {
	groups  *groupSet
	stopped atomic.Bool // by an operator; a gateway that fails or starts anew is still waited for
}

// newSelfReport returns the report on the groups in a set.
func newSelfReport(groups *groupSet) *selfReport {
	return &selfReport{groups: groups}
}

func (r *selfReport) request() *rpc.StatusRequest {
	entries := r.groups.all()
	m := &rpc.GatewayReport{Complete: len(entries) > 0}
	for _, entry := range entries {
		st := entry.current()
		l := &rpc.GroupLag{Group: st.id.UUID[:]}
		if g := st.group; g == nil { // what its log has is not known, and it must not pass for being up to date
			l.LagMs = max(time.Since(st.opened).Milliseconds(), 1)
		} else {
			l.Moved = g.moved()
			if p := g.path.Pending(); !p.Oldest().IsZero() {
				l.LagMs = max(g.proc.clock.Now().Sub(p.Oldest()).Milliseconds(), 1)
			}
		}
		switch {
		case st.id.IsZero():
		case entry.name == api.DefaultGroup: // where nodes of every version look
			m.Group, m.LagMs, m.Moved = l.Group, l.LagMs, l.Moved
		case l.LagMs > 0 || l.Moved:
			m.More = append(m.More, l)
		}
	}
	return &rpc.StatusRequest{Gateway: m}
}

// farewell tells the cluster that the gateway was stopped, if it was. It has to be the last call.
func (r *selfReport) farewell(calls rpc.ProviderClient) {
	if !r.stopped.Load() || len(r.groups.all()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), farewellTimeout)
	defer cancel()
	q := r.request()
	q.Gateway.Leaving = true
	_, _ = calls.Status(ctx, q) // a cluster that does not hear it takes the gateway for silent, which is the safe side
}

// markStopped records that an operator is stopping the gateway.
func (r *selfReport) markStopped() { r.stopped.Store(true) }
