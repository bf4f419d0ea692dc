package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/replicate/rpc"
)

// linkQuiet is how long a link that is full may bring nothing back: longer than between two keep-alives.
const linkQuiet = 15 * time.Second

// lastActivity is when a count of received bytes last grew.
type lastActivity struct {
	bytes uint64
	at    time.Time
}

func (p *lastActivity) note(bytes uint64) {
	if bytes != p.bytes {
		*p = lastActivity{bytes, time.Now()}
	}
}

// Outage describes that the cluster does not answer; nil while it does.
func (c *Client) Outage() *api.Outage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.freshLocked() {
		return nil
	}
	o := &api.Outage{LastSeen: c.mu.at}
	if err := c.mu.err; err != nil {
		o.Reason, o.Slow = rpc.Cause(err), rpc.Unanswered(err) && time.Since(c.mu.shipping.at) < linkQuiet
	}
	for _, n := range c.mu.status.GetNodes() {
		o.Nodes = append(o.Nodes, n.GetName())
	}
	for _, g := range c.mu.status.GetGroups() {
		if c.proc.HasGateway() && g.GetGatewayName() == c.proc.CertName {
			o.Points += g.GetPoints()
		}
	}
	return o
}

// unknownDisks is what can still be said of disks that the cluster does not tell of any more.
func unknownDisks(last []*rpc.DiskStatus) []*rpc.DiskStatus {
	out := slices.Clone(last)
	for i, d := range last {
		out[i] = &rpc.DiskStatus{Disk: d.GetDisk(), Point: d.GetPoint(), ComparedTime: d.GetComparedTime(), State: api.DiskUnknown}
	}
	return out
}

// OutageHealth is the health of a system whose cluster does not answer.
func OutageHealth(o *api.Outage) api.Health {
	return api.Health{State: api.HealthDegraded, Reason: o.Text(), Action: api.OutageAction}
}

// CheckReachable spares work with a long timeout the wait for a cluster that is known to be away. It asks once more, since the cluster may
// have just come back.
func (c *Client) CheckReachable(ctx context.Context) error {
	if !c.Outage().Unreached() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	_, err := c.Calls.Status(ctx, &rpc.StatusRequest{})
	return apierr.FromCluster(err)
}

// WaitReason is why something is waited for: the outage if there is one, else reason.
func (c *Client) WaitReason(reason string) string {
	if o := c.Outage(); o.Unreached() {
		return o.Text()
	}
	return reason
}
