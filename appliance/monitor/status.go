package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noshell"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/appliance/monitor/firstcopies"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/appliance/monitor/nodehealth"
	"github.com/weirstor/weir/appliance/seed"
	"github.com/weirstor/weir/appliance/space"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/blocksample"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/release"
	"github.com/weirstor/weir/target/shell"
)

// Overview describes the whole system from the cached state of other components.
type Overview struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups

	alerts  *Alerter
	hosts   Hosts
	version string
	checks  []func() api.Health
	space   space.Watch
	copies  firstcopies.Meter

	Plans func() []api.PlanSummary // set before the start
	Pair  func() *api.Pair         // set before the start; returns nil for a single gateway

	Link           func() api.Link                 // set before the start
	Machines       func() (api.MachineList, error) // set before the start
	Failbacks      func() []api.FailbackRun        // set before the start
	UnprotectedVMs func() []api.UnprotectedVM      // set before the start

	Places       func(context.Context) []space.Place // to which the process writes; set before the start
	BeforeBackup func(context.Context)               // updates the files of a backup; set before the start

	ClusterFacts func(*rpc.StatusReply, []*rpc.DiskStatus, []api.PlanSummary) []judge.Facts // set before the start
}

// AddChecks adds the health of further components, which are asked once the process has started.
// Call it before that.
func (s *Overview) AddChecks(checks ...func() api.Health) { s.checks = append(s.checks, checks...) }

func (s *Overview) measureSpace(ctx context.Context) {
	s.space.Measure(s.proc.Clock.Now(), s.Places(ctx))
}

// Hosts reports on the hosts that are attached to the frontends.
type Hosts interface {
	Sessions() []api.Session
	DuplicateInitiators(now time.Time) map[string]string
	UnconfirmedAccess() map[string]api.Health
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	All() []*group.Entry
	Health() api.Health
	Named(name string) *group.Entry
	Serving() (out []*group.Group)
	Volumes() (out []*intercept.Volume)
}

// New returns the two halves of the monitor: alerts are evaluated on the status, and the status
// lists the firing alerts.
func New(p *daemon.Process, c *cluster.Client, groups Groups, hosts Hosts, version string) (*Overview, *Alerter) {
	o := &Overview{proc: p, cluster: c, groups: groups, hosts: hosts, version: version}
	o.alerts = &Alerter{proc: p, groups: groups, overview: o, hosts: hosts}
	return o, o.alerts
}

// Health implements admin.Overview.
func (s *Overview) Health() api.Health {
	var st api.Status
	if s.proc.CheckStarted() != nil {
		return s.health(&st)
	}

	for _, g := range s.groups.Serving() {
		st.Groups = append(st.Groups, g.Summary())
	}

	if !s.proc.HasGateway() {
		seen, disks, _ := s.cluster.Latest()
		s.judgeAtNode(&st, seen, disks)
	}

	return s.health(&st)
}

// judgeAtNode adds the plans, the cluster's groups, and the risk that the majority depends on the
// home of a protected machine.
func (s *Overview) judgeAtNode(st *api.Status, seen *rpc.StatusReply, disks []*rpc.DiskStatus) {
	var homes []string
	st.Plans = s.Plans()
	for _, f := range s.ClusterFacts(seen, disks, st.Plans) {
		s.claimCutover(f)
		st.Groups = append(st.Groups, judge.Group(f))
		if describe.HasProtector(f.Cluster) && !describe.Away(f.Cluster) && !f.OneComputer {
			homes = append(homes, f.Cluster.GetGatewayName())
		}
	}
	st.SiteRisk = describe.SiteRisk(seen, homes)
}

// health returns the most urgent problem: a fault of a component, a risk to a recovery, or else a
// problem of the pair.
func (s *Overview) health(st *api.Status) api.Health {
	h, pair := s.componentHealth(st), api.Health{State: api.HealthOK}
	if p := s.Pair(); p != nil {
		pair = p.Health()
	}
	if h.State == api.HealthOK && len(st.Groups) > 0 {
		h = recoveryHealth(st)
	}
	if i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return g.Recovery.Rule == api.RuleTwoCopies }); i >= 0 && (h.Rule == api.RuleReadOnly || h.Rule == api.RuleUnprotected) {
		h = st.Groups[i].Recovery.Health()
	}
	if h.State == api.HealthOK || pair.State == api.HealthFailed || s.proc.Secondary != nil {
		h = pair
	}

	if h.State == api.HealthDegraded || h.State == api.HealthFailed {
		h.Runbook = api.RunbookOf(cmp.Or(h.Rule, api.RuleHealth))
		if s.proc.OnAppliance() {
			h.Action = noshell.Advice(cmp.Or(h.Rule, api.RuleHealth), h.Action)
		}
	}

	useHomeNames(s.proc.EventLog.HomeNames(), &h.Reason, &h.Action)
	return h
}

// recoveryHealth returns degraded health for the group that is most at risk, and counts the others.
// The risks of the site and of the plans come after those.
func recoveryHealth(st *api.Status) api.Health {
	rising := []string{api.RecoveryFirstSync, api.RecoveryStandbyMissing, api.RecoveryStandbyFailed, api.RecoveryBehind, api.RecoveryUnprotected}
	if atRisk := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool { return g.Recovery.Health().State == api.HealthOK }); len(atRisk) > 0 {
		h := slices.MinFunc(atRisk, func(a, b api.Group) int {
			return cmp.Or(slices.Index(rising, b.Recovery.State)-slices.Index(rising, a.Recovery.State), cmp.Compare(a.FullName(), b.FullName()))
		}).Recovery.Health()
		if others := len(atRisk) - 1; others > 0 {
			h.Reason = shell.Append(h.Reason, english.Plural(others, "more group is", "more groups are")+" at risk")
		}
		return h
	}

	if st.SiteRisk != nil {
		return *st.SiteRisk
	}

	for _, o := range alerts.ObservePlans(st) {
		// The other problems of a plan are those of its machines, which are judged above.
		checkFailed := slices.ContainsFunc(st.Plans, func(p api.PlanSummary) bool { return p.Name == o.Subject && p.CheckProblems > 0 })
		if o.Value > 0 && (o.Rule == api.RuleDrillFailed || o.Rule == api.RulePlanNotReady && checkFailed) {
			return api.Health{State: api.HealthDegraded, Rule: o.Rule, Reason: o.Text, Action: o.Action}
		}
	}

	return api.Health{State: api.HealthOK}
}

// retired reports whether the end of a move has left this gateway empty and revoked.
func (s *Overview) retired() bool {
	o := s.cluster.Outage()
	return o != nil && o.Revoked && len(s.groups.Volumes()) == 0 && len(s.groups.Serving()) == len(s.groups.All()) &&
		seed.HasMovedAway(s.proc.Config.Data)
}

func (s *Overview) componentHealth(st *api.Status) api.Health {
	switch p := s.proc.Phase(); {
	case p == api.HealthStarting:
		what, progress := s.proc.StartProgress()
		return api.Health{State: p, Reason: what, Progress: progress}
	case p == api.HealthStopping:
		return api.Health{State: p, Reason: "shutting down"}
	}

	if s.retired() {
		return api.Health{State: api.HealthOK, Reason: "this gateway is retired, because its groups have moved for good"}
	}

	if s.proc.HasGateway() {
		if h := s.groups.Health(); h.State != api.HealthOK {
			return explainReadOnly(h, st.Groups, s.Failbacks())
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
		if h := s.contactHealth(st); h.State != api.HealthOK {
			return h
		}
	}

	if h := s.cluster.Health(); h.State != api.HealthOK || !s.proc.HasGateway() {
		return h
	}
	return lostRulesHealth(s.volumesWithoutRules())
}

// Status implements admin.Overview.
func (s *Overview) Status() api.Status {
	st, _ := s.judgedStatus()
	return st
}

// judgedStatus returns the status, and the verdict from which its situation comes.
func (s *Overview) judgedStatus() (api.Status, judge.SiteVerdict) {
	st := s.gatherStatus()
	list, err := s.Machines()
	if err != nil || (st.Cluster == nil && !list.Stale) { // the daemon is starting, or has reached the cluster since st was gathered
		return st, judge.SiteVerdict{}
	}

	seen, _, _ := s.cluster.Latest()
	pages := map[string]string{}
	for _, h := range seen.GetHosts() {
		if h.GetRole() == rights.Node {
			pages[h.GetName()] = h.GetPage()
		}
	}

	facts := st
	facts.Node = s.proc.CertName // as the cluster's records name this daemon
	site := judge.Site(&facts, list, pages)
	st.Situation = site.Situation

	if st.Appliance && st.Situation != nil && st.Situation.Stage == api.SiteEmpty { // its step is to protect VMs
		st.Situation = nil
	}
	return st, site
}

func (s *Overview) gatherStatus() api.Status {
	st := api.Status{
		Version:       s.version,
		Role:          s.proc.Role,
		Node:          s.proc.DisplayName(),
		Started:       s.proc.Started,
		Now:           s.proc.Clock.Now(),
		Data:          s.proc.Config.Data,
		Addresses:     s.proc.Addresses(),
		Alerts:        s.alerts.firing(),
		Pair:          s.Pair(),
		Appliance:     s.proc.OnAppliance(),
		OldestRelease: release.OldestReader,
	}

	if s.proc.Secondary != nil && st.Pair != nil && len(st.Pair.Members) > 0 { // it has started nothing but its admin port
		own := st.Pair.Members[0]
		st.Node = cmp.Or(st.Node, own.Name)
		if own.Space != nil {
			st.Space = []api.Space{*own.Space}
		}
	}

	if s.proc.HasGateway() && s.proc.Secondary == nil { // also during the start, which may wait for a restore
		st.Link = new(s.Link())
	}

	if s.proc.CheckStarted() != nil {
		st.Health = s.health(&st)
		return st
	}

	st.Store, st.Space = describeStore(s.cluster.LocalNode, s.proc.Config.Data), s.space.Latest()
	st.UnprotectedVMs, st.Failbacks = s.UnprotectedVMs(), s.Failbacks()
	st.ClusterNow = s.cluster.Now()
	seen, disks, _ := s.cluster.Latest()
	if seen != nil {
		c := describe.Cluster(seen)
		st.Cluster = &c
	}

	st.Retired = s.retired()
	st.Outage, st.Disks = s.cluster.Outage(), describe.Disks(disks, seen)

	if s.proc.HasGateway() {
		entries := s.groups.All()
		st.Groups = slices.Grow(st.Groups, len(entries))
		for _, entry := range entries {
			g, volumes := entry.Describe()
			st.Groups, st.Volumes = append(st.Groups, g), append(st.Volumes, volumes...)
		}
		markServed(st.Groups, s.cluster.KnownGroups())
		markLostRules(st.Groups, s.volumesWithoutRules())
		adviseFailbacks(st.Groups, st.Failbacks)
		st.Disks = cluster.OwnDisks(st.Disks, s.groups.Volumes())
		st.FirstCopies = s.copies.Observe(time.Now(), &st, s.firstCopySamples())
	} else {
		s.judgeAtNode(&st, seen, disks)
		st.Volumes = describe.Volumes(seen)
	}

	st.Conversion = s.conversion(seen)
	markReturning(st.Groups, st.Failbacks)
	countStalled(st.Groups, disks)
	useHomeNamesInGroups(s.proc.EventLog.HomeNames(), st.Groups)
	st.Health = s.health(&st)

	if s.proc.HasGateway() && len(st.Groups) == 1 { // clients that know only one group track a decision's progress by these two fields
		if st.Started = st.Groups[0].Opened; st.Groups[0].Health.State == api.HealthStarting {
			st.Health = st.Groups[0].Health
		}
	}

	s.alerts.markClearing(&st)
	return st
}

// describeBucket returns the bucket statistics of the local provider node, or nil if it has no
// bucket.
func describeBucket(n *raftstore.Node) *api.Bucket {
	u := n.BucketUse()
	if u == nil {
		return nil
	}

	out := &api.Bucket{
		Address:      u.Address,
		Objects:      uint64(u.Objects),
		Bytes:        uint64(u.Bytes),
		WaitingBytes: uint64(u.Waiting),
		UntoldGroups: uint64(u.Untold),
		CacheBytes:   uint64(u.CacheBytes),
		CacheHits:    uint64(u.CacheHits),
		WrittenBytes: uint64(u.Written),
		ReadBytes:    uint64(u.Read),
	}

	for _, kind := range bucket.Calls {
		c, ok := u.Calls[kind]
		if !ok {
			c.Latency = make([]uint64, len(bucket.LatencyBounds)+1)
		}
		out.Calls = append(out.Calls, api.BucketCall{
			Kind:      kind,
			Count:     c.Count,
			Errors:    c.Errors,
			Seconds:   c.Seconds,
			Histogram: api.Histogram{Bounds: bucket.LatencyBounds, Counts: c.Latency},
		})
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
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.FaultBucket,
			Reason: "this node cannot use the bucket: " + err.Error(),
			Action: raftstore.BucketAdvice(err),
		}
	}

	return api.Health{State: api.HealthOK}
}

// contactHealth returns degraded health if gateways have stopped contacting the cluster.
func (s *Overview) contactHealth(st *api.Status) api.Health {
	if h := s.cluster.FaultHealth(api.FaultMajority); h.State != api.HealthOK {
		return h // this comes first, because a failover needs a majority
	}

	if missed := api.MissedGateways(st.Groups); len(missed) > 0 {
		h := api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleGatewaySilent,
			Reason: missed[0].Text(),
			Action: missed[0].Action(st.Plans),
		}

		var others []string
		for _, m := range missed[1:] {
			others = append(others, m[0].Gateway.Name)
		}

		if len(others) > 0 {
			h.Reason += "; also unreachable: " + api.ShortList(others, describe.NamesMax)
		}
		return h
	}

	return api.Health{State: api.HealthOK}
}

// markServed names the homes of those groups of a gateway that it serves at the standby site.
func markServed(groups []api.Group, known []*rpc.GroupStatus) {
	homes := make(map[string]string)
	for _, g := range known {
		if describe.Served(g) {
			homes[describe.UUID(g.GetGroup())] = describe.HomeName(g)
		}
	}
	for i, g := range groups {
		if g.Elsewhere == nil { // otherwise another gateway serves it
			groups[i].ServedFor = homes[g.ID]
		}
	}
}

// countStalled sets for each group the number of its disks that are failed or in conflict, which
// its lag does not show.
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

// describeStore returns the space used by the local provider node and the free space on its disk,
// or nil if there is no local node.
func describeStore(n *raftstore.Node, dir string) *api.Store {
	if n == nil {
		return nil
	}

	u := n.StoreUsage()
	out := &api.Store{
		WirePacks:      uint64(u.WirePacks),
		WirePackBytes:  uint64(u.WirePackBytes),
		LandingBytes:   uint64(u.LandingBytes),
		StorePacks:     uint64(u.Packs),
		StorePackBytes: uint64(u.PackBytes),
		LiveBytes:      uint64(u.BlocksLive) * leaf.BlockSize,
		DeadBytes:      uint64(u.BlocksTotal-u.BlocksLive) * leaf.BlockSize,
		WrittenBytes:   uint64(u.WrittenBytes),
		RewrittenBytes: uint64(u.RewrittenBytes),
	}

	out.Bucket = describeBucket(n)
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err == nil { // a failure only disables the capacity forecast
		out.DiskBytes, out.FreeBytes = disk.Blocks*uint64(disk.Bsize), disk.Bavail*uint64(disk.Bsize)
	}
	return out
}

// firstCopySamples returns the sample of each machine, by the UUID of its group.
func (s *Overview) firstCopySamples() map[string]*blocksample.Sample {
	samples := map[string]*blocksample.Sample{}
	for _, g := range s.groups.Serving() {
		samples[g.Path.ID().String()] = g.FirstCopySample()
	}
	return samples
}
