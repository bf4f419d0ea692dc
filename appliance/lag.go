package appliance

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lag"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/stages"
)

// ExplainLag implements admin.LagExplainer.
func (s *System) ExplainLag(_ context.Context, group string) (api.Lag, error) {
	g, err := s.gatewayUp()
	if err != nil {
		return api.Lag{}, err
	}
	if group != groupName && group != g.group.ID().String() {
		return api.Lag{}, fmt.Errorf("%w: group %q", api.ErrNotFound, group)
	}
	return lag.Explain(g.lagFacts(s.clock.Now())), nil
}

// lagFacts gathers what is known. It takes no lock of the write path and asks nobody.
func (g *gateway) lagFacts(now time.Time) lag.Facts {
	p := g.group.Pending()
	f := lag.Facts{
		Now: now, Group: groupName, Interval: time.Duration(g.system.cfg.Epoch), Objective: g.system.objective(),
		Waiting: p.Bytes + p.ActiveBytes, Overflow: p.Overflow, Dirtying: p.Dirtying, Draining: p.Draining,
	}
	if oldest := p.Oldest(); !oldest.IsZero() {
		f.Lag = max(now.Sub(oldest), 0)
	}
	if g.shipper == nil {
		return f
	}
	st := g.shipper.Status()
	f.Shipping, f.State, f.Reason = true, st.State, st.Reason
	if err := g.parted.get(); err != nil && st.State != replicate.Following {
		f.State, f.Reason = replicate.Blocked, err.Error()
	}
	f.Stages, f.Queued, f.Trouble = g.shipper.Stages(), g.traffic.Queued(), g.client.Trouble()
	if seen, _, _ := g.system.cluster.latest(); seen != nil {
		f.Refused, f.Faults = st.Refused, nodehealth.Faults(seen)
		for _, n := range seen.GetNodes() {
			f.Nodes++
			if n.GetReachable() {
				f.Reachable++
			}
		}
	}
	return f
}

// describeStages says where the time of replication went since the start.
func (g *gateway) describeStages() (out []api.StageTime, cpu float64) {
	t := g.shipper.Stages().Totals
	for _, s := range stages.All {
		out = append(out, api.StageTime{Stage: s.String(), Seconds: t.Times[s].Seconds()})
	}
	return out, t.CPU.Seconds()
}
