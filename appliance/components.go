package appliance

import (
	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/appliance/failback/failbackservice"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/failover"
	"github.com/weirstor/weir/appliance/gateway"
	"github.com/weirstor/weir/appliance/gateway/frontend"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/volumes"
	"github.com/weirstor/weir/appliance/gateway/volumes/regroup"
	"github.com/weirstor/weir/appliance/integrity/scrub"
	"github.com/weirstor/weir/appliance/integrity/verify"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/daemon/adminport"
	"github.com/weirstor/weir/appliance/machine/machineservice"
	"github.com/weirstor/weir/appliance/machine/retire"
	"github.com/weirstor/weir/appliance/migration"
	"github.com/weirstor/weir/appliance/monitor"
	"github.com/weirstor/weir/appliance/pair/pairservice"
	"github.com/weirstor/weir/appliance/plans/planservice"
	"github.com/weirstor/weir/appliance/points"
	"github.com/weirstor/weir/appliance/points/clones"
	"github.com/weirstor/weir/appliance/points/inspect"
	"github.com/weirstor/weir/appliance/points/nodequery"
	"github.com/weirstor/weir/appliance/protect/protectservice"
	"github.com/weirstor/weir/appliance/protect/vm/vmservice"
	"github.com/weirstor/weir/appliance/provider/clustersettings"
	"github.com/weirstor/weir/appliance/provider/membership"
	"github.com/weirstor/weir/appliance/provider/node"
	"github.com/weirstor/weir/appliance/provider/standby"
	"github.com/weirstor/weir/appliance/restore/restoremachine"
	"github.com/weirstor/weir/appliance/restore/revert"
	"github.com/weirstor/weir/appliance/seed/seedservice"
	"github.com/weirstor/weir/intercept/ident"
)

// API assigns a service to each topic of the admin API. Programs that run the system in their own
// process may call it directly.
func (s *System) API() admin.Backend {
	var planCutovers admin.PlanCutovers = s.plans
	if s.proc.HasGateway() {
		planCutovers = s.planMover
	}

	return admin.Backend{
		Overview:       s.overview,
		Keeper:         s.overview,
		Supporter:      s.overview,
		Alerter:        s.alerting,
		Access:         s.frontends,
		Groups:         s.gateway,
		GroupSettings:  s.groupControl,
		LagExplainer:   s.groupControl,
		Volumes:        s.volumes,
		Importer:       s.volumes,
		Answers:        s.volumes,
		Packaging:      s.volumes,
		Snapshots:      s.points,
		PointNames:     s.points,
		Moments:        s.points,
		Schedules:      s.scheduler,
		Retention:      s.policies,
		Quotas:         s.policies,
		Locks:          s.policies,
		PointReader:    s.pointReader,
		PointFiles:     s.pointReader,
		Exporter:       s.pointReader,
		Explainer:      s.inspector,
		Differ:         s.inspector,
		Places:         s.inspector,
		TopFiler:       s.inspector,
		Worker:         s.verifier,
		Disks:          s.standbyDisks,
		DiskRepairer:   s.standbyDisks,
		Scrubber:       s.scrubber,
		IndexRebuilder: s.clusterNode,
		Clones:         s.clones,
		Machines:       s.machines,
		Seeds:          s.seeds,
		Retirements:    s.retirements,
		Pins:           s.pins,
		Cluster:        s.membership,
		Membership:     s.membership,
		Rights:         s.membership.Rights(),
		Regrouper:      s.regrouper,
		Migrations:     s.migrations,
		Failbacks:      s.failbackService,
		Failovers:      s.failovers,
		Reverter:       s.reverts,
		Protections:    s.protections,
		VMs:            s.vms,
		Restorer:       s.restores,
		Pair:           s.pair,

		Plans:        s.plans,
		Runs:         s.plans,
		PlanCutovers: planCutovers,
		FailbackRuns: s.failbacks,
	}
}

// newSystem connects the components. It opens and starts nothing.
func newSystem(p *daemon.Process, l restartState) *System {
	c := cluster.New(p)
	groups := group.NewSet(p, c)
	s := &System{proc: p, cluster: c, groups: groups}
	s.adminPort = adminport.New(p, l.token, l.browsers)
	s.clusterNode = node.New(p)
	s.seeds = seedservice.New(p, c)
	s.clusterNode.Seeds = s.seeds.Set
	s.renewals = cluster.NewRenewer(p)
	s.selfReport = group.NewSelfReport(groups)
	c.OnPoll(groups.RememberStandbyDisks)

	s.pins = cluster.NewPinner(p, c, func(pin ident.UUID) bool { return s.clones.Needs(pin) || s.restores.NeedsPin(pin) })
	s.clones = clones.New(p, c, groups, s.pins)
	s.frontends = frontend.New(p, groups, s.clones)
	s.clones.SetHosts(s.frontends)
	s.shared = group.NewShared(p, c, s.pins, s.renewals, s.frontends.DropSessions, s.clones.Cloned)
	s.gateway = gateway.New(groups, s.shared)
	s.groupControl = gateway.NewSettings(groups)
	s.volumes = volumes.New(p, groups)
	s.protections = protectservice.New(groups, s.gateway)
	s.vms = vmservice.New(p, s.protections, groups, s.gateway)
	s.protections.BeforeStop = s.vms.GiveUpAdoption

	s.pointReader = points.NewReader(p, c, groups, s.pins)
	s.points = points.NewCatalog(p, c, groups, s.pins, s.pointReader)
	s.pointReader.VMs = s.vms.Source
	s.restores = restoremachine.New(p, groups, s.pins, s.protections, s.vms, s.points)
	s.restores.Seeds = s.seeds
	s.scheduler = points.NewScheduler(s.points, groups)
	s.policies = points.NewPolicies(p, c, groups)
	s.inspector = inspect.New(p, c, groups, s.pins)
	queries := append(s.pointReader.Handlers(), s.inspector.Handler(), group.IncompleteHandler())
	s.queries = nodequery.NewServer(p.Memory.Total, p.Log, queries...)
	s.clusterNode.Queries = s.queries
	s.machines = machineservice.New(p, c, groups)
	s.standbyDisks = standby.New(p, c, groups)
	s.membership = membership.New(p, c, groups)

	s.regrouper = regroup.New(groups)
	s.migrations = migration.New(groups)
	s.failbackService = restoregroup.NewFailbackService(groups)
	nodeGate := gate.New("") // at a provider node, all groups share one gate
	s.failovers = failover.New(p, failover.ClusterOf(c), s.clones, s.frontends, nodeGate)
	s.plans = planservice.New(p, planservice.ClusterOf(c), s.clones, s.failovers, s.machines, nodeGate)
	s.planMover = migration.NewPlanMover(s.migrations)

	s.failbacks = failbackservice.New(failbackservice.Components{
		Proc:         p,
		Cluster:      c,
		Pins:         s.pins,
		Gate:         nodeGate,
		Plans:        s.plans,
		Failovers:    s.failovers,
		Clones:       s.clones,
		AnnounceMove: s.planMover.Announce,
		Groups:       groups,
		Gateway:      s.gateway,
		Protections:  s.protections,
		VMs:          s.vms,
		Seeds:        s.seeds,
		Returns:      s.failbackService,
	})

	s.gateway.Watch(s.restores.Unfinished, s.failbacks.Permitted, s.vms.Adopting)
	s.machines.Failback = s.failbacks.OfMachine
	s.clusterNode.Revocations, s.clusterNode.MinimumDays = clustersettings.Restored(p.Config.Data)

	s.clusterNode.PlanMover = struct {
		*planservice.Service
		*failbackservice.Manager
	}{s.plans, s.failbacks}

	s.reverts = revert.New(groups)

	s.retirements = &retire.Service{
		Proc:        p,
		Cluster:     c,
		Gate:        nodeGate,
		Machines:    s.machines,
		Groups:      groups,
		Protections: s.protections,
		VMs:         s.vms,
		DropCopy:    s.gateway.DropRetired,
	}

	s.overview, s.alerting = monitor.New(p, c, groups, s.frontends, Version())
	s.overview.AddChecks(s.clusterNode.Health, s.clones.Health, s.failbacks.Health)
	s.overview.Failbacks, s.overview.Places = s.failbacks.Unfinished, s.writtenPlaces
	s.clusterSettings = &clustersettings.Mirror{Proc: p, Cluster: c, Plans: s.plans, Policies: s.policies}
	s.overview.Link = s.shared.Link
	s.overview.Machines = s.machines.MachineList
	s.overview.BeforeBackup = s.clusterSettings.Sync
	s.pair = pairservice.NewService(l.supervisor)
	s.overview.Plans, s.overview.Pair = s.plans.Summaries, s.pair.Status
	s.overview.UnprotectedVMs, s.overview.ClusterFacts = s.vms.Unprotected, s.machines.ClusterFacts
	s.machines.Plans, s.machines.Protections, s.machines.Unprotected = s.plans.Summaries, s.protections, s.vms.Unprotected
	s.machines.Home = s.failbacks.Home
	s.verifier = verify.New(c, groups, s.alerting)
	s.scrubber = scrub.New(p, c, groups, s.clones, s.alerting)
	s.alerting.OverdueScrubs = func() map[string]string { return s.scrubber.Overdue(s.clusterNode.Raft) }
	return s
}
