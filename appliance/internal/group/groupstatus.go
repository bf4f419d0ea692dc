package group

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
)

// groupStatus is one look at a group for people, so that all that is said of it is of the same moment. It takes no lock of the write
// path and asks no other machine.
type groupStatus struct {
	group   *Group
	now     time.Time
	pending intercept.Pending
	shipped replicate.Status // zero with replication off
}

func (g *Group) status() *groupStatus {
	st := &groupStatus{group: g, now: g.Proc.Clock.Now(), pending: g.Path.Pending()}
	if g.Shipper != nil {
		st.shipped = g.Shipper.Status()
	}
	return st
}

// describe returns what is known of the group on this gateway.
func (s *groupStatus) describe() api.Group {
	p, l := s.pending, s.lag()
	out := api.Group{
		Name: s.group.Name, ID: s.group.Path.ID().String(), Timeline: s.group.Path.Timeline().String(), Replication: "off",
		Committed: describe.Point(s.group.Path.Ledger().Committed), Sealed: p.EpochsSealed,
		Pending: api.Pending{Epochs: p.Epochs, Bytes: p.Bytes, ActiveBytes: p.ActiveBytes, OldestSealed: p.OldestSealed},
		Log:     api.Log{UsedBytes: p.LogUsed, BudgetBytes: p.LogBudget, NoSpace: p.NoSpace, Waiting: !p.FullSince.IsZero()},
		Rates:   api.Rates{DirtyingBytes: p.Dirtying, DrainingBytes: p.Draining, Overflow: p.Overflow, Throttle: s.group.Path.Throttle(), CatchUp: l.CatchUp},
		Weight:  s.group.Home.weight(), Health: s.health(), Opened: s.group.Opened,
	}
	if oldest := p.Oldest(); !oldest.IsZero() {
		out.LagSeconds = max(s.now.Sub(oldest).Seconds(), 0)
	}
	for _, v := range s.group.Path.Volumes() {
		out.Volumes = append(out.Volumes, v.Name())
		out.Wire.HostBytes += v.Stats().Writes.Bytes
	}
	if err := s.group.Path.Err(); err != nil {
		out.Error = err.Error()
	}
	out.Mode = s.group.Mode()
	seen, disks, _ := s.group.Cluster.LatestOf(s.group.Path.ID())
	if seen != nil {
		out.Quota, out.Kept = describe.Quota(seen), describe.Kept(seen)
		out.Quota.Group = s.group.Name
	}
	if out.Health.State == api.HealthOK {
		out.Health = cluster.DiskHealth(disks)
	}
	for _, op := range s.group.operations {
		op.Describe(&out)
	}
	out.Deciding, out.DecidingProgress = string(s.group.Record.Get().Act), s.overwriting()
	out.Choices, out.Branches = s.group.choices(), s.group.Home.Branches()
	out.Moved, out.Elsewhere = s.group.Moved(), s.group.Elsewhere()
	if s.group.Shipper == nil {
		return out
	}
	st := s.shipped
	out.Replication = replicationWord(st.State)
	if out.Error == "" {
		out.Error = st.Reason
	}
	if h := s.group.Shared.renewals.Health(s.group.Cluster); h.State != api.HealthOK && out.Replication == "on" {
		out.Replication, out.Error = replicationWord(replicate.Stopped), h.Reason
	}
	out.CutOff = out.Replication == "on" && !out.Moved && s.group.Cluster.Outage().Unreached()
	out.Committed.Time = st.HeadSealed
	out.Wire.SentBytes, out.Wire.ReceivedBytes = s.group.Home.Traffic.Sent.Load(), s.group.Home.Traffic.Received.Load()
	out.Wire.PackBytes, out.Wire.Epochs = st.PackBytes, st.Commits
	out.Wire.SavedBytes = int64(out.Wire.HostBytes) - int64(out.Wire.SentBytes)
	out.Stages, out.PackagingCPU = s.describeStages()
	out.ObjectiveSeconds, out.Limit = s.group.Home.Objective().Seconds(), s.group.limiter.describe()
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

// Summary returns the group's status for the API.
func (g *Group) Summary() api.Group { return g.status().describe() }

// ExplainLag returns the group's replication lag and its cause.
func (g *Group) ExplainLag() api.Lag { return g.status().lag() }
