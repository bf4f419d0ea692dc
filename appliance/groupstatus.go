package appliance

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
)

// groupStatus is one look at a group for people, so that all that is said of it is of the same moment. It takes no lock of the write
// path and asks no other machine.
type groupStatus struct {
	group   *group
	now     time.Time
	pending intercept.Pending
	shipped replicate.Status // zero with replication off
}

func (g *group) status() *groupStatus {
	st := &groupStatus{group: g, now: g.proc.clock.Now(), pending: g.path.Pending()}
	if g.shipper != nil {
		st.shipped = g.shipper.Status()
	}
	return st
}

// describe returns what is known of the group on this gateway.
func (s *groupStatus) describe() api.Group {
	p, l := s.pending, s.lag()
	out := api.Group{
		Name: s.group.name, ID: s.group.path.ID().String(), Timeline: s.group.path.Timeline().String(), Replication: "off",
		Committed: apiPoint(s.group.path.Ledger().Committed), Sealed: p.EpochsSealed,
		Pending: api.Pending{Epochs: p.Epochs, Bytes: p.Bytes, ActiveBytes: p.ActiveBytes, OldestSealed: p.OldestSealed},
		Log:     api.Log{UsedBytes: p.LogUsed, BudgetBytes: p.LogBudget, NoSpace: p.NoSpace, Waiting: !p.FullSince.IsZero()},
		Rates:   api.Rates{DirtyingBytes: p.Dirtying, DrainingBytes: p.Draining, Overflow: p.Overflow, Throttle: s.group.path.Throttle(), CatchUp: l.CatchUp},
		Weight:  s.group.home.weight(), Health: s.health(), Opened: s.group.opened,
	}
	if oldest := p.Oldest(); !oldest.IsZero() {
		out.LagSeconds = max(s.now.Sub(oldest).Seconds(), 0)
	}
	for _, v := range s.group.path.Volumes() {
		out.Volumes = append(out.Volumes, v.Name())
		out.Wire.HostBytes += v.Stats().Writes.Bytes
	}
	if err := s.group.path.Err(); err != nil {
		out.Error = err.Error()
	}
	out.Mode = s.group.mode()
	seen, disks, _ := s.group.cluster.latestOf(s.group.path.ID())
	if seen != nil {
		out.Quota, out.Kept = describeQuota(seen), describeKept(seen)
		out.Quota.Group = s.group.name
	}
	if out.Health.State == api.HealthOK {
		out.Health = diskHealth(disks)
	}
	for _, op := range s.group.operations {
		op.describe(&out)
	}
	out.Deciding, out.DecidingProgress = string(s.group.record.get().Act), s.overwriting()
	out.Choices, out.Branches = s.group.choices(), s.group.home.branches()
	out.Moved, out.Elsewhere = s.group.moved(), s.group.elsewhere()
	if s.group.shipper == nil {
		return out
	}
	st := s.shipped
	out.Replication = replicationWord(st.State)
	if out.Error == "" {
		out.Error = st.Reason
	}
	if h := s.group.shared.renewals.health(s.group.cluster); h.State != api.HealthOK && out.Replication == "on" {
		out.Replication, out.Error = replicationWord(replicate.Stopped), h.Reason
	}
	out.CutOff = out.Replication == "on" && !out.Moved && s.group.cluster.outage().Unreached()
	out.Committed.Time = st.HeadSealed
	out.Wire.SentBytes, out.Wire.ReceivedBytes = s.group.home.traffic.Sent.Load(), s.group.home.traffic.Received.Load()
	out.Wire.PackBytes, out.Wire.Epochs = st.PackBytes, st.Commits
	out.Wire.SavedBytes = int64(out.Wire.HostBytes) - int64(out.Wire.SentBytes)
	out.Stages, out.PackagingCPU = s.describeStages()
	out.ObjectiveSeconds, out.Limit = s.group.home.objective().Seconds(), s.group.limiter.describe()
	if l.Behind {
		out.Bottleneck, out.BottleneckText, out.BottleneckAction = l.Bottleneck, l.Reason, l.Action
	}
	return out
}

func replicationWord(s replicate.State) string {
	switch s {
	case replicate.Fenced:
		return "fenced"
	case replicate.Stopped:
		return "stopped"
	case replicate.Blocked:
		return "blocked"
	}
	return "on"
}

// summary returns the group's status for the API.
func (g *group) summary() api.Group { return g.status().describe() }

// explainLag returns the group's replication lag and its cause.
func (g *group) explainLag() api.Lag { return g.status().lag() }
