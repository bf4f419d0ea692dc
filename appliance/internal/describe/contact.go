package describe

import (
	"cmp"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// describeContact adds to a group at a provider what the cluster knows of its gateway, and the lag that follows from that.
func describeContact(out *api.Group, g *rpc.GroupStatus, now time.Time) {
	m := cmp.Or(g.GetContact(), &rpc.Contact{State: api.GatewayUnknown})
	unheard := time.Duration(m.GetAgeMs()) * time.Millisecond
	c := &api.GatewayContact{Name: g.GetGatewayName(), State: m.GetState(), UnheardSeconds: unheard.Seconds()}
	out.Gateway = c
	if m.AgeMs != nil {
		c.Heard = now.Add(-unheard)
	}
	if at := g.GetHeadTime(); at != 0 {
		out.Committed.Time = time.Unix(0, at)
		c.PointAgeSeconds = max(now.Sub(out.Committed.Time).Seconds(), 0)
	}
	lag := float64(m.GetLagMs()) / 1000
	if m.LagMs != nil {
		c.LagSeconds = &lag
	}
	switch {
	case m.LagMs == nil || c.State == api.GatewayMoved:
		out.LagUnknown, out.LagSeconds = true, c.PointAgeSeconds
	case c.Current(), c.State == api.GatewayStopped && lag == 0:
		out.LagSeconds = lag
	default: // hosts may go on writing to a gateway that is not heard, unless it was stopped
		out.LagUnknown, out.LagSeconds = c.State != api.GatewayStopped, lag+c.UnheardSeconds
	}
}
