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
	*group
	now     time.Time
	pending intercept.Pending
	shipped replicate.Status // zero with replication off
}

func (g *group) status() *groupStatus {
	st := &groupStatus{group: g, now: g.clock.Now(), pending: g.path.Pending()}
	if g.shipper != nil {
		st.shipped = g.shipper.Status()
	}
	return st
}

// describe returns what is known of the group on this gateway.
func (g *groupStatus) describe() api.Group {
	p, l := g.pending, g.lag()
	out := api.Group{
		Name: g.name, ID: g.path.ID().String(), Timeline: g.path.Timeline().String(), Replication: "off",
		Committed: apiPoint(g.path.Ledger().Committed), Sealed: p.EpochsSealed,
		Pending: api.Pending{Epochs: p.Epochs, Bytes: p.Bytes, ActiveBytes: p.ActiveBytes, OldestSealed: p.OldestSealed},
		Log:     api.Log{UsedBytes: p.LogUsed, BudgetBytes: p.LogBudget, NoSpace: p.NoSpace, Waiting: !p.FullSince.IsZero()},
		Rates:   api.Rates{DirtyingBytes: p.Dirtying, DrainingBytes: p.Draining, Overflow: p.Overflow, Throttle: g.path.Throttle(), CatchUp: l.CatchUp},
		Weight:  g.weight(), Health: g.health(), Opened: g.opened,
	}
	if oldest := p.Oldest(); !oldest.IsZero() {
		out.LagSeconds = max(g.now.Sub(oldest).Seconds(), 0)
	}
	for _, v := range g.path.Volumes() {
		out.Volumes = append(out.Volumes, v.Name())
		out.Wire.HostBytes += v.Stats().Writes.Bytes
	}
	if err := g.path.Err(); err != nil {
		out.Error = err.Error()
	}
	out.Mode = g.mode()
	seen, disks, _ := g.cluster.latestOf(g.path.ID())
	if seen != nil {
		out.Quota, out.Kept = describeQuota(seen), describeKept(seen)
		out.Quota.Group = g.name
	}
	if out.Health.State == api.HealthOK {
		out.Health = diskHealth(disks)
	}
	for _, op := range g.operations {
		op.describe(&out)
	}
	out.Deciding, out.DecidingProgress = string(g.record.get().Act), g.overwriting()
	out.Choices, out.Branches = g.choices(), g.branches()
	out.Moved, out.Elsewhere = g.moved(), g.elsewhere()
	if g.shipper == nil {
		return out
	}
	st := g.shipped
	out.Replication = replicationWord(st.State)
	if out.Error == "" {
		out.Error = st.Reason
	}
	if h := g.renewals.health(g.cluster); h.State != api.HealthOK && out.Replication == "on" {
		out.Replication, out.Error = replicationWord(replicate.Stopped), h.Reason
	}
	out.CutOff = out.Replication == "on" && !out.Moved && g.cluster.outage().Unreached()
	out.Committed.Time = st.HeadSealed
	out.Wire.SentBytes, out.Wire.ReceivedBytes = g.traffic.Sent.Load(), g.traffic.Received.Load()
	out.Wire.PackBytes, out.Wire.Epochs = st.PackBytes, st.Commits
	out.Wire.SavedBytes = int64(out.Wire.HostBytes) - int64(out.Wire.SentBytes)
	out.Stages, out.PackagingCPU = g.describeStages()
	out.ObjectiveSeconds, out.Limit = g.objective().Seconds(), g.limiter.describe()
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
