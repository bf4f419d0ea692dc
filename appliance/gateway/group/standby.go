package group

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// standbyInForce returns the policy by which the group is judged. A closed migration suspends the
// stored one until the group returns.
func (g *Group) standbyInForce() disks.Policy {
	p := g.Record.Get().Standby
	if g.migrationClosed.Load() && g.Moved() {
		p.Mode = api.StandbyNone
	}
	return p
}

// RememberStandbyDisks records which groups have a standby disk.
func (s *Set) RememberStandbyDisks() {
	for _, g := range s.Serving() {
		g.Disks.RememberDisk()
	}
}

// lagLimit returns the lag above which a group with the given RPO is behind.
func lagLimit(p *daemon.Process, objective time.Duration) time.Duration {
	var alert time.Duration
	if seconds := p.Config.Alerts.Rules[api.RuleLag].Limit; seconds != nil && *seconds > 0 {
		alert = time.Duration(*seconds * float64(time.Second))
	}
	return cmp.Or(objective, alert, api.DefaultLagLimit)
}

// facts completes the status of the group's replication to the input of its judgement.
func (g *Group) facts(out api.Group) judge.Facts {
	policy := g.standbyInForce()
	out.Standby.Mode = cmp.Or(policy.Mode, api.StandbyAuto)

	seen, disks, err := g.Cluster.LatestOf(g.Path.ID())
	f := judge.Facts{
		LagLimit:     lagLimit(g.Proc, g.Home.Objective()),
		Standby:      policy.EffectiveMode(),
		GatewayDisks: g.Cluster.GatewayHasDisks(),
		Disks:        disks,
		DisksUnknown: seen == nil && err != nil,
		Cluster:      seen,
		Purged:       g.Purged(),
		Now:          g.Proc.Clock.Now(),
	}

	for _, v := range g.Path.Volumes() {
		_, partial := v.FirstSync()
		exempt := slices.Contains(policy.Exempt, v.ID().UUID)
		f.Volumes = append(f.Volumes, judge.Volume{
			Name:        v.Name(),
			ID:          v.ID().String(),
			Partial:     partial || g.inFirstCopy() || g.lostAllPoints(),
			Exempt:      exempt,
			DiskPending: g.ConfiguredDisks.Pending(v.Name()),
		})

		if exempt {
			out.Standby.Except = append(out.Standby.Except, v.Name())
		}
	}

	// The machine of a protector is the original, and may run on another computer.
	node := g.Cluster.LocalNode
	f.Standalone = node != nil
	f.OneComputer = f.Standalone && out.Protection == nil && node.IsOnlyMember() && node.BucketUse() == nil && !describe.HasExportedDisk(disks)

	describe.NameMachine(&out, seen.GetMachine())
	if out.Protection != nil {
		f.Suspect, out.Protection.VMName = out.Protection.Suspect, describe.VMNameOfGroup(seen)
	}

	if op, ok := g.Gate.InProgress(slices.Collect(maps.Keys(machineOperations))...); ok {
		f.Operation = judge.Operation{Name: machineOperations[op.Kind], Interrupted: op.Kind == gate.UnfinishedRestore}
		f.Operation.Text, f.Operation.Action = op.Describe(g.Name)
	}

	f.Group = out
	return f
}

// machineOperations names the operations that the status of a machine shows.
var machineOperations = map[gate.Kind]string{
	gate.RestoreMachine:    api.OperationRestore,
	gate.UnfinishedRestore: api.OperationRestore,
	gate.MachineFailback:   api.OperationFailback,
	gate.Adoption:          api.OperationAdoption,
}

// Facts returns the input for the judgement of the group's machine.
func (s *Entry) Facts() judge.Facts {
	if g := s.Current().Group; g != nil {
		return g.facts(g.status().describeReplication())
	}
	out, _ := s.Describe()
	return judge.Facts{
		Now:     s.Home.Proc.Clock.Now(),
		Group:   out,
		Unknown: cmp.Or(out.Health.Reason, "it is being opened"),
	}
}

// policies returns what the standby site needs to judge this gateway's groups. It is sent every
// second, so it lists only the groups that differ from the default.
func (s *Set) policies() []*rpc.GroupPolicy {
	common := &rpc.GroupPolicy{LagLimitMs: lagLimit(s.Proc, time.Duration(s.Proc.Config.RPO)).Milliseconds()}
	gatewayDisks := s.Cluster.GatewayHasDisks()
	out, known := []*rpc.GroupPolicy{common}, make(map[string]bool)
	for _, entry := range s.All() {
		id, policy := entry.Current().ID, entry.Record.Get().Standby
		if g := entry.Current().Group; g != nil {
			policy = g.standbyInForce()
		}

		known[string(id.UUID[:])] = true
		m := &rpc.GroupPolicy{
			Group:      id.UUID[:],
			LagLimitMs: lagLimit(s.Proc, entry.Home.Objective()).Milliseconds(),
			Standby:    policy.Mode,
		}

		if !gatewayDisks { // otherwise the provider requires a disk anyway
			m.Standby = policy.EffectiveMode()
		}

		for _, volume := range policy.Exempt {
			m.Exempt = append(m.Exempt, volume[:])
		}

		if g := entry.Current().Group; g != nil {
			m.Migrating = g.migrating()
		}
		if !id.IsZero() && (m.LagLimitMs != common.LagLimitMs || m.Standby != "" || len(m.Exempt) > 0 || m.Migrating) {
			out = append(out, m)
		}
	}

	if s.Proc.Phase() == api.HealthStarting || !s.knowsAllGroups() {
		return out
	}

	// A new data directory has lost the cluster's groups rather than given them up, until an
	// operator decides.
	standby := api.StandbyNone
	if slices.ContainsFunc(s.Serving(), func(g *Group) bool { return errors.Is(g.Diverged.Get(), rpc.ErrOtherGroup) }) {
		standby = api.StandbyRequired
	}

	seen, _, _ := s.Cluster.Latest()
	retired := 0
	for _, g := range seen.GetGroups() {
		if g.GetGatewayName() == s.Proc.CertName && !known[string(g.GetGroup())] && retired < retiredMax {
			m := &rpc.GroupPolicy{Group: g.GetGroup(), Standby: standby, Retired: true}
			if id, err := rpc.ToGroup(g.GetGroup()); err == nil && s.isUnrestored(id) {
				m.Standby = api.StandbyRequired
			}
			out, retired = append(out, m), retired+1
		}
	}

	return out
}

// isUnrestored reports whether a restore of the cluster's group is in progress, has failed or was
// canceled. The set must not be empty.
func (s *Set) isUnrestored(id ident.GroupID) bool {
	return slices.Contains(s.All()[0].Home.Shared.File.Get().Unrestored, id) || s.IsRestoring(id.String())
}

// migrating reports whether a migration of the group has started, and has not passed its point of
// no return.
func (g *Group) migrating() bool {
	var shown api.Group
	for _, op := range g.operations {
		op.Describe(&shown)
	}
	return (shown.Migration == "following" || shown.Migration == "cutover") && g.Diverged.Get() == nil
}

// retiredMax bounds the retired groups in a report, for the same reason as disks.ExemptMax.
const retiredMax = 255

// knowsAllGroups reports whether every group that the gateway has replicated is in the set, with
// its ID.
func (s *Set) knowsAllGroups() bool {
	entries := s.All()
	return len(entries) > 0 && !slices.ContainsFunc(entries, func(e *Entry) bool {
		st := e.Current()
		return st.ID.IsZero() && st.Err != nil
	})
}
