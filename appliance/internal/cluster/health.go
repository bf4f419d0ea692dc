package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/nodehealth"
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

// FaultHealth is the health of a system whose cluster has a fault of one of the kinds, by the latest look.
func (c *Client) FaultHealth(kinds ...string) api.Health {
	st, _, _ := c.Latest()
	for _, f := range nodehealth.Faults(st) {
		if slices.Contains(kinds, f.Kind) {
			return api.Health{State: api.HealthDegraded, Reason: f.Reason, Action: f.Action}
		}
	}
	return api.Health{State: api.HealthOK}
}

// Health looks at the provider cluster and the disks.
func (c *Client) Health() api.Health {
	_, disks, _ := c.Latest()
	if o := c.Outage(); o != nil {
		return OutageHealth(o)
	}
	if h := c.FaultHealth(api.FaultMajority, api.FaultNodeDown); h.State != api.HealthOK {
		return h // before the disks, which fail with their node
	}
	if h := DiskHealth(disks); h.State != api.HealthOK {
		return h
	}
	return c.FaultHealth(api.FaultNodeFull, api.FaultBucket, api.FaultNodeLacks)
}

// DiskHealth tells of the first disk that does not follow.
func DiskHealth(disks []*rpc.DiskStatus) api.Health {
	for _, d := range disks {
		switch d.GetState() {
		case "conflict":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s was changed by somebody else", d.GetDisk().GetPlace()),
				Action: describe.Disk(d).WayOut()}
		case "failed":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s: %s", d.GetDisk().GetPlace(), d.GetError())}
		}
	}
	return api.Health{State: api.HealthOK}
}
