package group

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lag"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/stages"
)

func (s *groupStatus) lag() api.Lag { return lag.Explain(s.lagFacts(s.now)) }

// lagFacts gathers what is known. It takes no lock of the write path and asks nobody.
func (s *groupStatus) lagFacts(now time.Time) lag.Facts {
	p := s.pending
	f := lag.Facts{
		Now: now, Group: s.group.Name, Interval: s.group.Home.epoch(), Objective: s.group.Home.Objective(),
		Waiting: p.Bytes + p.ActiveBytes, Overflow: p.Overflow, Dirtying: p.Dirtying, Draining: p.Draining,
	}
	if oldest := p.Oldest(); !oldest.IsZero() {
		f.Lag = max(now.Sub(oldest), 0)
	}
	if s.group.Shipper == nil {
		return f
	}
	st := s.shipped
	f.Shipping, f.State, f.Reason, f.Damage = true, st.State, st.Reason, st.Damage
	if err := s.group.Diverged.Get(); err != nil && st.State != replicate.Following {
		f.State, f.Reason = replicate.Blocked, err.Error()
	}
	f.Stages, f.Trouble = s.group.Shipper.Stages(), s.group.client.Trouble()
	if f.Waiting > 0 || !p.Oldest().IsZero() { // which takes a system call for each connection
		f.Queued = s.group.Home.Traffic.Queued()
	}
	if seen, _, _ := s.group.Cluster.Latest(); seen != nil {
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
func (s *groupStatus) describeStages() (out []api.StageTime, cpu float64) {
	t := s.group.Shipper.Stages().Totals
	for _, stage := range stages.All {
		out = append(out, api.StageTime{Stage: stage.String(), Seconds: t.Times[stage].Seconds()})
	}
	return out, t.CPU.Seconds()
}
