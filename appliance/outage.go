package appliance

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// linkQuiet is how long a link that is full may bring nothing back: longer than between two keep-alives.
const linkQuiet = 15 * time.Second

// pulse is when a count of received bytes last grew.
type pulse struct {
	bytes uint64
	at    time.Time
}

func (p *pulse) note(bytes uint64) {
	if bytes != p.bytes {
		*p = pulse{bytes, time.Now()}
	}
}

// outage describes that the cluster does not answer; nil while it does.
func (c *cluster) outage() *api.Outage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.presentLocked() {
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
		if c.proc.hasGateway() && g.GetGatewayName() == c.proc.certName {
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

// outageHealth is the health of a system whose cluster does not answer.
func outageHealth(o *api.Outage) api.Health {
	return api.Health{State: api.HealthDegraded, Reason: o.Text(), Action: api.OutageAction}
}

// reach spares work with a long timeout the wait for a cluster that is known to be away. It asks once more, since the cluster may
// have just come back.
func (c *cluster) reach(ctx context.Context) error {
	if !c.outage().Unreached() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	_, err := c.calls.Status(ctx, &rpc.StatusRequest{})
	return clusterError(err)
}

// blame is why something is waited for: the outage if there is one, else reason.
func (c *cluster) blame(reason string) string {
	if o := c.outage(); o.Unreached() {
		return o.Text()
	}
	return reason
}

// unreachedError is a call that no node answered.
type unreachedError struct{ call error }

func (e unreachedError) Error() string {
	if rpc.Unanswered(e.call) {
		return fmt.Sprintf("%v: the provider cluster does not answer in time", api.ErrUnavailable)
	}
	return fmt.Sprintf("%v: no provider is reached (%s)", api.ErrUnavailable, rpc.Cause(e.call))
}

func (e unreachedError) Action() string { return "try again when weir status shows the cluster" }

func (e unreachedError) Unwrap() []error {
	if rpc.Unanswered(e.call) {
		return []error{api.ErrUnavailable, e.call, context.DeadlineExceeded}
	}
	return []error{api.ErrUnavailable, e.call}
}
