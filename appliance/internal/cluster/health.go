package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/nodehealth"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/release"
)

// linkQuiet is how long a saturated link may deliver nothing. It is longer than the keep-alive
// interval.
const linkQuiet = 15 * time.Second

// lastActivity records when a count of received bytes last grew.
type lastActivity struct {
	bytes uint64
	at    time.Time
}

func (p *lastActivity) note(bytes uint64) {
	if bytes != p.bytes {
		*p = lastActivity{bytes, time.Now()}
	}
}

// Outage describes why the cluster does not answer. It returns nil while the cluster answers.
func (c *Client) Outage() *api.Outage {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.freshLocked() {
		return nil
	}

	o := &api.Outage{LastSeen: c.mu.at}
	if err := c.mu.err; err != nil {
		o.Reason, o.Slow = rpc.Cause(err), rpc.IsTimeout(err) && time.Since(c.mu.shipping.at) < linkQuiet
		o.Incompatible = errors.Is(err, release.ErrIncompatible)
		o.Revoked = errors.Is(err, rpc.ErrRevoked)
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

// unknownDisks returns the last known disks with their state replaced by api.DiskUnknown.
func unknownDisks(last []*rpc.DiskStatus) []*rpc.DiskStatus {
	out := slices.Clone(last)
	for i, d := range last {
		out[i] = &rpc.DiskStatus{
			Disk:         d.GetDisk(),
			Point:        d.GetPoint(),
			ComparedTime: d.GetComparedTime(),
			State:        api.DiskUnknown,
		}
	}
	return out
}

// OutageHealth returns the health of a system whose cluster does not answer.
func OutageHealth(o *api.Outage) api.Health {
	return api.Health{State: api.HealthDegraded, Reason: o.Text(), Action: o.Action(), Rule: api.RuleProviders}
}

// CheckReachable lets an operation with a long timeout fail early if the cluster is known to be
// unreachable. It tries one more call, because the cluster may have just come back.
func (c *Client) CheckReachable(ctx context.Context) error {
	if !c.Outage().Unreached() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	_, err := c.Calls.Status(ctx, &rpc.StatusRequest{})
	return apierr.FromCluster(err)
}

// WaitReason returns the text of the current outage if there is one, and otherwise reason.
func (c *Client) WaitReason(reason string) string {
	if o := c.Outage(); o.Unreached() {
		return o.Text()
	}
	return reason
}

// FaultHealth returns degraded health if the cached status has a fault of one of the kinds.
func (c *Client) FaultHealth(kinds ...string) api.Health {
	st, _, _ := c.Latest()
	for _, f := range nodehealth.Faults(st) {
		if slices.Contains(kinds, f.Kind) {
			return api.Health{State: api.HealthDegraded, Reason: f.Reason, Action: f.Action, Rule: f.Kind}
		}
	}
	return api.Health{State: api.HealthOK}
}

// Health returns the health of the provider cluster and the standby disks.
func (c *Client) Health() api.Health {
	st, disks, _ := c.Latest()
	if o := c.Outage(); o != nil {
		return OutageHealth(o)
	}
	if h := c.FaultHealth(api.FaultMajority, api.FaultNodeDown); h.State != api.HealthOK {
		return h // a node fault comes first, because it also makes the node's disks fail
	}
	if h := DiskHealth(disks); h.State != api.HealthOK {
		return h
	}
	if h := c.FaultHealth(api.FaultNodeFull, api.FaultBucket, api.FaultNodeLacks); h.State != api.HealthOK {
		return h
	}
	return describe.LostHealth(st.GetGroups())
}

// DiskHealth returns degraded health for the first disk that has failed or is in conflict, or else
// for one that has lost blocks.
func DiskHealth(disks []*rpc.DiskStatus) api.Health {
	for _, d := range disks {
		if !describe.UsableDisk(d.GetState()) {
			return describe.Disk(d).Health()
		}
	}
	if i := slices.IndexFunc(disks, func(d *rpc.DiskStatus) bool { return len(d.GetLost()) > 0 }); i >= 0 {
		return describe.Disk(disks[i]).Health()
	}
	return api.Health{State: api.HealthOK}
}
