package monitor

import (
	"cmp"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/internal/monitor/nodehealth"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/replicate/rpc"
)

// Overview describes the whole system from the cached state of other components. It has no state of its own.
type Overview struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups

	alerts  *Alerter
	hosts   Hosts
	version string
	checks  []func() api.Health

	Plans func() []api.PlanSummary // set before the start
	Pair  func() *api.Pair         // set before the start; returns nil for a single gateway

	Failbacks      func() []api.FailbackRun   // set before the start
	UnprotectedVMs func() []api.UnprotectedVM // set before the start
}

// AddChecks adds the health of further components, which are asked once the process has started. Call it before that.
func (s *Overview) AddChecks(checks ...func() api.Health) { s.checks = append(s.checks, checks...) }

// Hosts reports on the hosts that are attached to the frontends.
type Hosts interface {
	Sessions() []api.Session
	DuplicateInitiators(now time.Time) map[string]string
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	All() []*group.Entry
	Health() api.Health
	Named(name string) *group.Entry
	Serving() (out []*group.Group)
	Volumes() (out []*intercept.Volume)
}

// New returns the two halves of the monitor: alerts are evaluated on the status, and the status lists the firing alerts.
func New(p *daemon.Process, c *cluster.Client, groups Groups, hosts Hosts, version string) (*Overview, *Alerter) {
	o := &Overview{proc: p, cluster: c, groups: groups, hosts: hosts, version: version}
	o.alerts = &Alerter{proc: p, groups: groups, overview: o, hosts: hosts}
	return o, o.alerts
}

// Health implements admin.Overview.
func (s *Overview) Health() api.Health {
	if s.proc.CheckStarted() != nil {
		return s.health(nil)
	}
	var groups []api.Group
	if s.proc.HasGateway() {
		for _, g := range s.groups.Serving() {
			groups = append(groups, g.Summary())
		}
	} else {
		seen, disks, _ := s.cluster.Latest()
		groups, _ = describe.Groups(seen, disks, s.proc.Clock.Now())
	}
	return s.health(groups)
}

// health returns the most urgent problem: a fault of a component, a group that lacks protection, or else a problem of the pair.
func (s *Overview) health(groups []api.Group) api.Health {
	h, pair := s.componentHealth(groups), api.Health{State: api.HealthOK}
	if p := s.Pair(); p != nil {
		pair = p.Health()
	}
	if h.State == api.HealthOK {
		h = recoveryHealth(groups)
	}
	if h.State == api.HealthOK && len(groups) > 0 {
		h = s.machineHealth(groups)
	}
	if i := slices.IndexFunc(groups, func(g api.Group) bool { return g.Recovery.Rule == api.RuleTwoCopies }); i >= 0 && (h.Rule == api.RuleReadOnly || h.Rule == api.RuleUnprotected) {
		h = recoveryHealth(groups[i : i+1])
	}
	if h.State == api.HealthOK || pair.State == api.HealthFailed || s.proc.Secondary != nil {
		h = pair
	}
	if h.State == api.HealthDegraded || h.State == api.HealthFailed {
		h.Runbook = api.RunbookOf(cmp.Or(h.Rule, api.RuleHealth))
	}
	return h
}

// recoveryHealth returns degraded health for the group that is most at risk, and counts the others.
func recoveryHealth(groups []api.Group) api.Health {
	order := []string{api.RecoveryUnprotected, api.RecoveryBehind, api.RecoveryStandbyFailed, api.RecoveryStandbyMissing, api.RecoveryFirstSync}
	atRisk := slices.DeleteFunc(slices.Clone(groups), func(g api.Group) bool { return !g.Recovery.AtRisk() })
	if len(atRisk) == 0 {
		return api.Health{State: api.HealthOK}
	}
	r := slices.MinFunc(atRisk, func(a, b api.Group) int {
		return cmp.Or(slices.Index(order, a.Recovery.State)-slices.Index(order, b.Recovery.State), cmp.Compare(a.FullName(), b.FullName()))
	}).Recovery
	if others := len(atRisk) - 1; others > 0 {
		r.Reason += "; " + english.Plural(others, "more group is", "more groups are") + " at risk"
	}
	return api.Health{State: api.HealthDegraded, Reason: r.Reason, Action: r.Action, Rule: r.Rule}
}

func (s *Overview) componentHealth(groups []api.Group) api.Health {
	switch p := s.proc.Phase(); {
	case p == api.HealthStarting:
		what, progress := s.proc.StartProgress()
		return api.Health{State: p, Reason: what, Progress: progress}
	case p == api.HealthStopping:
		return api.Health{State: p, Reason: "shutting down"}
	}
	if s.proc.HasGateway() {
		if h := s.groups.Health(); h.State != api.HealthOK {
			return h
		}
	}
	if s.cluster.LocalNode != nil && s.cluster.LocalNode.Removed() {
		return nodehealth.Removed(s.proc.Role, s.cluster.LocalNode.Name())
	}
	for _, check := range s.checks {
		if h := check(); h.State != api.HealthOK {
			return h
		}
	}
	if h := bucketHealth(s.cluster.LocalNode); h.State != api.HealthOK {
		return h
	}
	if !s.proc.HasGateway() {
		if h := s.contactHealth(groups); h.State != api.HealthOK {
			return h
		}
	}
	return s.cluster.Health()
}

// Status implements admin.Overview.
func (s *Overview) Status() api.Status {
	st := api.Status{
		Version: s.version, Role: s.proc.Role, Node: s.proc.DisplayName(), Started: s.proc.Started, Now: s.proc.Clock.Now(), Data: s.proc.Config.Data,
		Addresses: s.proc.Addresses(), Alerts: s.alerts.firing(), Pair: s.Pair(),
	}
	if s.proc.CheckStarted() != nil {
		st.Health = s.health(nil)
		return st
	}
	st.Store, st.Plans = describeStore(s.cluster.LocalNode, s.proc.Config.Data), s.Plans()
	st.UnprotectedVMs, st.Failbacks = s.UnprotectedVMs(), s.Failbacks()
	seen, disks, _ := s.cluster.Latest()
	if seen != nil {
		c := describe.Cluster(seen)
		st.Cluster = &c
	}
	st.Outage, st.Disks = s.cluster.Outage(), describe.Disks(disks, seen)
	switch {
	case s.proc.HasGateway():
		entries := s.groups.All()
		st.Groups = slices.Grow(st.Groups, len(entries))
		for _, entry := range entries {
			g, volumes := entry.Describe()
			st.Groups, st.Volumes = append(st.Groups, g), append(st.Volumes, volumes...)
		}
		st.Disks = cluster.OwnDisks(st.Disks, s.groups.Volumes())
	case seen != nil:
		st.Groups, st.Volumes = describe.Groups(seen, disks, st.Now)
	}
	countStalled(st.Groups, disks)
	st.SiteRisk = s.siteRisk()
	st.Health = s.health(st.Groups)
	if s.proc.HasGateway() && len(st.Groups) == 1 { // clients that know only one group track a decision's progress by these two fields
		if st.Started = st.Groups[0].Opened; st.Groups[0].Health.State == api.HealthStarting {
			st.Health = st.Groups[0].Health
		}
	}
	return st
}

// describeBucket returns the bucket statistics of the local provider node, or nil if it has no bucket.
func describeBucket(n *raftstore.Node) *api.Bucket {
	u := n.BucketUse()
	if u == nil {
		return nil
	}
	out := &api.Bucket{Address: u.Address, Objects: uint64(u.Objects), Bytes: uint64(u.Bytes), WaitingBytes: uint64(u.Waiting), UntoldGroups: uint64(u.Untold),
		CacheBytes: uint64(u.CacheBytes), CacheHits: uint64(u.CacheHits), WrittenBytes: uint64(u.Written), ReadBytes: uint64(u.Read)}
	for _, kind := range bucket.Calls {
		c, ok := u.Calls[kind]
		if !ok {
			c.Latency = make([]uint64, len(bucket.LatencyBounds)+1)
		}
		out.Calls = append(out.Calls, api.BucketCall{Kind: kind, Count: c.Count, Errors: c.Errors, Seconds: c.Seconds,
			Histogram: api.Histogram{Bounds: bucket.LatencyBounds, Counts: c.Latency}})
	}
	if u.BucketErr != nil {
		out.Error = u.BucketErr.Error()
	}
	if !u.Since.IsZero() {
		out.FailingSince = &u.Since
	}
	return out
}

// bucketHealth reports whether the local provider node can use its bucket.
func bucketHealth(n *raftstore.Node) api.Health {
	if n == nil {
		return api.Health{State: api.HealthOK}
	}
	if err := n.BucketErr(); err != nil {
		return api.Health{State: api.HealthDegraded, Rule: api.FaultBucket, Reason: "this node cannot use the bucket: " + err.Error(),
			Action: raftstore.BucketAdvice(err)}
	}
	return api.Health{State: api.HealthOK}
}

// contactHealth returns degraded health for the first gateway that has stopped contacting the cluster.
func (s *Overview) contactHealth(groups []api.Group) api.Health {
	if h := s.cluster.FaultHealth(api.FaultMajority); h.State != api.HealthOK {
		return h // this comes first, because a failover needs a majority
	}
	if missed := api.MissedGateways(groups); len(missed) > 0 {
		return api.Health{State: api.HealthDegraded, Rule: api.RuleGatewaySilent, Reason: missed[0].Text(), Action: missed[0].Action(s.Plans())}
	}
	return api.Health{State: api.HealthOK}
}

// countStalled sets for each group the number of its disks that are failed or in conflict, which its lag does not show.
func countStalled(groups []api.Group, disks []*rpc.DiskStatus) {
	stalled := make(map[string]int)
	for _, d := range disks {
		if !describe.UsableDisk(d.GetState()) {
			stalled[describe.UUID(d.GetDisk().GetGroup())]++
		}
	}
	for i := range groups {
		groups[i].StalledDisks = stalled[groups[i].ID]
	}
}

// describeStore returns the space used by the local provider node and the free space on its disk, or nil if there is no local node.
func describeStore(n *raftstore.Node, dir string) *api.Store {
	if n == nil {
		return nil
	}
	u := n.StoreUsage()
	out := &api.Store{
		WirePacks: uint64(u.WirePacks), WirePackBytes: uint64(u.WirePackBytes), LandingBytes: uint64(u.LandingBytes),
		StorePacks: uint64(u.Packs), StorePackBytes: uint64(u.PackBytes),
		LiveBytes: uint64(u.BlocksLive) * leaf.BlockSize, DeadBytes: uint64(u.BlocksTotal-u.BlocksLive) * leaf.BlockSize,
		WrittenBytes: uint64(u.WrittenBytes), RewrittenBytes: uint64(u.RewrittenBytes),
	}
	out.Bucket = describeBucket(n)
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err == nil { // a failure only disables the capacity forecast
		out.DiskBytes, out.FreeBytes = disk.Blocks*uint64(disk.Bsize), disk.Bavail*uint64(disk.Bsize)
	}
	return out
}
