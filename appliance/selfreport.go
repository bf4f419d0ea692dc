package appliance

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

// farewellTimeout is how long a gateway's end waits for the cluster to hear of it.
const farewellTimeout = 2 * time.Second

// selfReport is what a gateway tells the cluster of itself with each look at it. Safe for concurrent use.
type selfReport struct {
	gateway atomic.Pointer[gateway] // nil until its group is open, and at a provider
	stopped atomic.Bool             // by an operator; a gateway that fails or starts anew is still waited for
}

func (r *selfReport) request() *rpc.StatusRequest {
	m := &rpc.GatewayReport{}
	if g := r.gateway.Load(); g != nil {
		id, p := g.group.ID(), g.group.Pending()
		m.Group, m.Moved = id.UUID[:], g.moved()
		if oldest := p.Oldest(); !oldest.IsZero() {
			m.LagMs = max(g.system.clock.Now().Sub(oldest).Milliseconds(), 1)
		}
	}
	return &rpc.StatusRequest{Gateway: m}
}

// farewell tells the cluster that the gateway was stopped, if it was. It has to be the last call.
func (r *selfReport) farewell(calls rpc.ProviderClient) {
	if !r.stopped.Load() || r.gateway.Load() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), farewellTimeout)
	defer cancel()
	q := r.request()
	q.Gateway.Leaving = true
	_, _ = calls.Status(ctx, q) // a cluster that does not hear it takes the gateway for silent, which is the safe side
}
