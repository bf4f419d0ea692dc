package group

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/appliance/monitor/lag"
	"github.com/weirstor/weir/appliance/monitor/nodehealth"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
	"github.com/weirstor/weir/target/shell"
)

// groupStatus is a snapshot of a group's state, so that a report describes one moment. It takes no
// lock of the write path and makes no network call.
type groupStatus struct {
	group   *Group
	now     time.Time
	pending intercept.Pending
	shipped replicate.Status // zero if replication is off
}

func (g *Group) status() *groupStatus {
	st := &groupStatus{group: g, now: g.Proc.Clock.Now(), pending: g.Path.Pending()}
	if g.Shipper != nil {
		st.shipped = g.Shipper.Status()
	}
	return st
}

// Conversion describes the group's conversion to keyed leaves. It is zero unless the group is being
// replicated.
func (g *Group) Conversion() (c api.Conversion) {
	if g.Shipper == nil || g.Moved() {
		return c
	}
	shipped := g.Shipper.Status()
	if shipped.Term == 0 || shipped.State == replicate.Fenced {
		return c
	}

	for _, v := range g.Path.Volumes() {
		if !v.Scheme().Keyed() {
			c.Volumes++
		}
	}
	if c.Volumes > 0 && shipped.ConversionWaits != nil {
		c.Waits = "group " + g.Name + ": " + shell.OneLine(shipped.ConversionWaits.Error())
	}
	return c
}

// Lag returns the present value of api.Group.LagSeconds.
func (g *Group) Lag() time.Duration { return g.lagAt(g.Proc.Clock.Now(), g.Path.Pending()) }

func (s *groupStatus) describeReplication() api.Group {
	p, l := s.pending, s.lag()
	out := api.Group{
		Name:        s.group.Name,
		ID:          s.group.Path.ID().String(),
		Timeline:    s.group.Path.Timeline().String(),
		Replication: "off",
		Committed:   describe.Point(s.group.Path.Ledger().Committed),
		Sealed:      p.EpochsSealed,
		Pending: api.Pending{
			Epochs:        p.Epochs,
			Bytes:         p.Bytes,
			ActiveBytes:   p.ActiveBytes,
			ExpectedBytes: p.Expected,
			OldestSealed:  p.OldestSealed,
		},
		Log: api.Log{
			UsedBytes:   p.LogUsed,
			BudgetBytes: p.LogBudget,
			NoSpace:     p.NoSpace,
			Waiting:     !p.FullSince.IsZero(),
		},
		Rates: api.Rates{
			DirtyingBytes: p.Dirtying,
			DrainingBytes: p.Draining,
			Overflow:      p.Overflow,
			Throttle:      s.group.Path.Throttle(),
			CatchUp:       l.CatchUp,
		},
		Weight: s.group.Home.weight(),
		Health: s.health(),
		Opened: s.group.Opened,
	}

	out.LagSeconds = s.group.lagAt(s.now, p).Seconds()
	for _, v := range s.group.Path.Volumes() {
		out.Volumes = append(out.Volumes, v.Name())
		out.Wire.HostBytes += v.Stats().Writes.Bytes
	}

	if err := s.group.Path.Err(); err != nil {
		out.Error = err.Error()
	}

	out.Mode = s.group.Settings.Mode()
	seen, disks, _ := s.group.Cluster.LatestOf(s.group.Path.ID())
	if seen != nil {
		out.Quota, out.Kept = describe.Quota(seen), describe.Kept(seen)
		out.Quota.Group = s.group.Name
	}

	if loss := s.group.Home.RestoreLoss.Load(); loss != nil {
		out.RestoreLoss = *loss
	}

	out.DeletedVolumes, out.FailingSchedules = s.group.describeDeletedVolumes(), s.group.failingSchedules()
	if out.Health.State == api.HealthOK {
		out.Health = cluster.DiskHealth(disks)
	}

	for _, op := range s.group.operations {
		op.Describe(&out)
	}

	out.Deciding, out.DecidingProgress = string(s.group.Record.Get().Act), s.overwriting()
	out.Choices, out.Branches = s.group.choices(), s.group.Home.Branches()
	out.Moved, out.Elsewhere = s.group.Moved(), s.group.DescribeRelocation()

	if s.group.Shipper == nil {
		return out
	}

	st := s.shipped
	out.Replication = replicationWord(st.State)
	out.Error = cmp.Or(out.Error, shipperError(st))
	out.CutOff = out.Replication == "on" && !out.Moved && s.group.Cluster.Outage().Unreached()

	if h := s.group.Shared.renewals.Health(s.group.Cluster); h.State != api.HealthOK && out.Replication == "on" {
		out.Replication, out.Error, out.CutOff = replicationWord(replicate.Stopped), h.Reason, !out.Moved
	}

	out.Committed.Time = st.HeadSealed
	if head := st.Remaining; head != nil {
		out.Committed = describe.Point(head.Point)
		out.Committed.Time = head.Time
	}

	out.Wire.SentBytes, out.Wire.ReceivedBytes = s.group.Home.Traffic.Sent.Load(), s.group.Home.Traffic.Received.Load()
	out.Wire.PackBytes, out.Wire.Epochs = st.PackBytes, st.Commits
	out.Wire.CommittedBytes = st.DataBytes
	out.Wire.ResentBytes = st.ResentBytes
	out.Wire.SavedBytes = int64(st.DataBytes) - int64(out.Wire.SentBytes)
	totals := s.group.Shipper.Stages().Totals
	out.Stages, out.PackagingCPU = describeStages(totals), totals.CPU.Seconds()
	out.ObjectiveSeconds, out.Limit = s.group.Home.Objective().Seconds(), s.group.Settings.Limit()

	if l.Behind && !s.group.Purged() { // the advice about the link would be wrong
		out.Bottleneck, out.BottleneckText, out.BottleneckAction = l.Bottleneck, l.Reason, l.Action
	}
	return out
}

// shipperError returns why the shipper does not commit. A refusal or damage lasts until the next
// commit, although each retry opens a session successfully.
func shipperError(st replicate.Status) string {
	if err := cmp.Or(st.Damage, st.Refused); err != nil && st.Reason == "" {
		return err.Error()
	}
	return st.Reason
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
func (g *Group) Summary() api.Group { return judge.Group(g.facts(g.status().describeReplication())) }

// ExplainLag returns the group's replication lag and its cause.
func (g *Group) ExplainLag() api.Lag { return g.status().lag() }

func (s *groupStatus) lag() api.Lag {
	l := lag.Explain(s.lagFacts(s.now))
	if p := s.group.Protector(); p != nil {
		p.ExplainLag(&l)
	}
	return l
}

// lagFacts gathers the inputs of lag.Explain. It takes no lock of the write path and makes no
// network call.
func (s *groupStatus) lagFacts(now time.Time) lag.Facts {
	p := s.pending
	f := lag.Facts{
		Now:       now,
		Group:     s.group.Name,
		Interval:  s.group.Home.epoch(),
		Objective: s.group.Home.Objective(),
		Waiting:   p.Bytes + p.ActiveBytes,
		Expected:  p.Expected,
		Overflow:  p.Overflow,
		Dirtying:  p.Dirtying,
		Draining:  p.Draining,
	}

	f.Lag = s.group.lagAt(now, p)
	if s.group.Shipper == nil {
		return f
	}

	st := s.shipped
	f.Shipping, f.State, f.Reason, f.Damage = true, st.State, st.Reason, st.Damage
	if err := s.group.Diverged.Get(); err != nil && st.State != replicate.Following {
		f.State, f.Reason = replicate.Blocked, err.Error()
	}

	f.Stages, f.Trouble = s.group.Shipper.Stages(), s.group.client.RetryReason()
	f.FirstCopy, f.AwaitsTurn = s.group.hasFirstCopy(), s.group.Turn() == api.TurnAwaited
	if f.Waiting > 0 || !p.Oldest().IsZero() || f.FirstCopy { // Queued costs a system call per connection
		f.Queued = s.group.Home.Traffic.Queued()
		f.Line = s.group.Cluster.Line.Figures()
		if s.group.Home.Traffic.Throttled() {
			f.Limit = s.group.Settings.Limit()
		}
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

// describeStages returns the time spent in each replication stage since the start.
func describeStages(t stages.Totals) (out []api.StageTime) {
	for _, stage := range stages.All {
		out = append(out, api.StageTime{Stage: stage.String(), Seconds: t.Times[stage].Seconds()})
	}
	return out
}

// fullName returns GATEWAY/GROUP, which identifies the group at a node.
func (g *Group) fullName() string { return g.Proc.CertName + "/" + g.Name }

// DescribeRelocation returns where the group's machines run after a cutover or failover, or nil if
// they have not left this gateway.
func (g *Group) DescribeRelocation() *api.Elsewhere {
	if g.Diverged.Get() == nil {
		return nil
	}

	c, _, err := g.Cluster.LatestOf(g.Path.ID())
	out := &api.Elsewhere{From: g.fullName(), Unknown: c == nil && err != nil}
	if c != nil {
		if e := describe.DescribeRelocation(c); e != nil {
			out = e
		} else if c.GetGatewayName() != g.Proc.CertName && !describe.Lacked(c) {
			if describe.Adopted(c) {
				out = describe.Relocation(c)
			}
			out.Holder = c.GetGatewayName()
			out.Final = describe.Withheld(c)
		}
	}

	if !out.FailedOver && !g.Moved() {
		return nil
	}

	// The cluster records neither the destination of every cutover nor the machine's definition.
	out.Defined = g.localMachine() != ""
	if to := g.cutoverTo.Load(); to != nil && !out.FailedOver {
		out.Node = cmp.Or(to.Node, out.Node)
		out.Handover = to.Handover
		out.Local = g.Cluster.LocalNode != nil && g.Cluster.LocalNode.Name() == to.Node
	}
	return out
}

// farewellTimeout bounds the call in which a stopping gateway notifies the cluster.
const farewellTimeout = 2 * time.Second

// SelfReport builds the report that a gateway sends with each poll of the cluster. It is safe for
// concurrent use.
type SelfReport struct {
	groups  *Set
	stopped atomic.Bool // by an operator; the cluster still expects a gateway that fails or restarts
}

// NewSelfReport returns the report on the groups in a set.
func NewSelfReport(groups *Set) *SelfReport {
	return &SelfReport{groups: groups}
}

// Request returns the status request for the next poll, with the lag of each group.
func (r *SelfReport) Request() *rpc.StatusRequest {
	entries := r.groups.All()
	m := &rpc.GatewayReport{Complete: r.groups.knowsAllGroups(), Level: members.Level}
	if len(entries) > 0 {
		m.Policies = r.groups.policies()
	}

	for _, entry := range entries {
		st := entry.Current()
		l := &rpc.GroupLag{Group: st.ID.UUID[:]}
		if g := st.Group; g == nil || g.Shipper == nil { // its writes are unknown or never sent, so it must not appear up to date
			since := st.Opened
			if seen, _, _ := r.groups.Cluster.LatestOf(st.ID); seen.GetHeadTime() != 0 { // anything after the newest point may be unsent
				since = time.Unix(0, min(since.UnixNano(), seen.GetHeadTime()))
			}
			l.LagMs = max(time.Since(since).Milliseconds(), 1)
		} else {
			l.Moved = g.Moved()
			p := g.Path.Pending()
			if lag := g.lagAt(g.Proc.Clock.Now(), p); lag > 0 || !p.Oldest().IsZero() {
				l.LagMs = max(lag.Milliseconds(), 1)
			}
		}

		switch {
		case st.ID.IsZero():
		case entry.Name == api.DefaultGroup: // nodes of every version read these fields
			m.Group, m.LagMs, m.Moved = l.Group, l.LagMs, l.Moved
		case l.LagMs > 0 || l.Moved:
			m.More = append(m.More, l)
		}
	}

	return &rpc.StatusRequest{Gateway: m}
}

// ReportShutdown notifies the cluster if an operator has stopped the gateway. It must be the last
// call to the cluster.
func (r *SelfReport) ReportShutdown(calls rpc.ProviderClient) {
	if !r.stopped.Load() || len(r.groups.All()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), farewellTimeout)
	defer cancel()
	q := r.Request()
	q.Gateway.Leaving = true
	_, _ = calls.Status(ctx, q) // if the call is lost, the cluster considers the gateway unreachable, which is safe
}

// MarkStopped records that an operator is stopping the gateway.
func (r *SelfReport) MarkStopped() { r.stopped.Store(true) }
