package planservice

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// shutdownWindow is the time before the loss of a host in which the shutdown of a VM counts as part
// of the incident. A UPS shuts the VMs down first, and the host some minutes later.
const shutdownWindow = 30 * time.Minute

// staysOff decides whether a drill or a failover leaves a machine off, and gives the reason unless
// the machine was simply running. at is the time to which the run goes back, or zero for the newest
// point. A machine whose power state is not known is started.
func (set groupSet) staysOff(m api.PlanMachine, g *rpc.GroupStatus, at, now time.Time) (off bool, reason string) {
	home, live := g.GetMachine().GetHome(), g.GetMachine().GetLive()
	switch {
	case m.Start != "":
		return m.Start == api.StartNever, "The plan says start: " + m.Start + "."
	case home.GetPower() != api.PowerOff || live.GetRunning() || live.GetCutover():
		return false, ""
	case home.GetStopped() == 0:
		return true, "It has been off since Weir first saw it."
	}

	stopped, incident, what := describe.Time(home.GetStopped()), set.lastContact(g, now), "the last contact with its host"
	if !at.IsZero() && at.Before(incident) {
		incident, what = at, "the chosen time"
	}
	if incident.Sub(stopped) > shutdownWindow {
		return true, fmt.Sprintf("It was shut down at %s, more than %.0f minutes before %s.", api.TimeText(stopped), shutdownWindow.Minutes(), what)
	}
	return false, fmt.Sprintf("It was shut down only at %s, which counts as part of the incident.", api.TimeText(stopped))
}

// lastContact returns when the gateway of g was last known to work, and at most the time of the
// group's failover.
func (set groupSet) lastContact(g *rpc.GroupStatus, now time.Time) time.Time {
	var newest int64 // a node that has restarted may know no contact
	for _, other := range set {
		if other.GetGatewayName() == g.GetGatewayName() {
			newest = max(newest, other.GetHeadTime())
		}
	}
	last := cmp.Or(describe.Group(g, now).Gateway.Heard, describe.Time(newest))
	if left := describe.Time(g.GetMachine().GetLive().GetSince()); !left.IsZero() && left.Before(last) {
		return left
	}
	return last
}

// decidePower sets whether m, which has its point, stays off.
func (s *Service) decidePower(p *plan, m *api.RunMachine, groups groupSet, in api.PlanPoints) {
	// The newest point of a VM that is off has the time of its shutdown, so it does not show how
	// far the run goes back.
	at := in.Time
	if passed := p.lastPassed(); in.Drilled && passed != nil {
		at = passed.Started
	} else if at.IsZero() && in.At != "" && in.At != api.LatestPoint {
		at = m.Point.Time
	}
	m.Off, m.PowerReason = groups.staysOff(m.PlanMachine, groups[m.GroupID], at, s.proc.Clock.Now())
}
