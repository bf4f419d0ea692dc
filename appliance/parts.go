package appliance

import (
	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/intercept/ident"
)

// backend adapts the services to admin.Backend: each call of the API goes to the service that has the method.
// No service holds it.
type backend struct {
	*overview
	*alerting
	*frontends
	*gateway
	*groupControl
	*volumes
	*points
	*policies
	*pointReader
	*inspector
	*verifier
	*standbyDisks
	*scrubber
	*clones
	*pins
	*membership
	*mover
	*migrations
	*failbackService
	*failovers
	*reverts
	*clusterNode
}

// API returns the calls of the admin API, for programs that run the system in their own process.
func (s *System) API() admin.Backend {
	return backend{s.overview, s.alerting, s.frontends, s.gateway, s.groupControl, s.volumes, s.points, s.policies, s.pointReader, s.inspector,
		s.verifier, s.standbyDisks, s.scrubber, s.clones, s.pins, s.membership, s.mover, s.migrations, s.failbackService, s.failovers, s.reverts, s.clusterNode}
}

// newSystem connects the components. It opens and starts nothing.
func newSystem(p *process, l lasting) *System {
	c := newCluster(p)
	groups := newGroupSet(p, c)
	s := &System{proc: p, cluster: c, groups: groups}
	s.adminPort = newAdminPort(p, l.token, l.browsers)
	s.clusterNode = newClusterNode(p)
	s.renewals = newRenewals(p)
	s.selfReport = newSelfReport(groups)

	s.pins = newPins(p, c, func(pin ident.UUID) bool { return s.clones.needs(pin) })
	s.clones = newClones(p, c, groups, s.pins)
	s.frontends = newFrontends(p, groups, s.clones)
	s.clones.setHosts(s.frontends)
	s.shared = newCommon(p, c, s.pins, s.renewals, s.frontends.dropSessions, s.clones.cloned)
	s.gateway = newGateway(groups, s.shared)
	s.groupControl = newGroupControl(groups)
	s.volumes = newVolumes(p, groups)

	s.pointReader = newPointReader(p, c, groups, s.pins)
	s.points = newPoints(p, c, groups, s.pins, s.pointReader)
	s.policies = newPolicies(p, c, groups)
	s.inspector = newInspector(p, c, groups, s.pins)
	s.standbyDisks = newStandbyDisks(p, c, groups)
	s.membership = newMembership(p, c, groups)

	s.mover = newMover(groups)
	s.migrations = newMigrations(groups)
	s.failbackService = newFailbackService(groups)
	s.failovers = newFailovers(p, c)
	s.reverts = newReverts(groups)

	s.overview, s.alerting = newMonitor(p, c, groups, s.frontends, Version())
	s.verifier = newVerifier(c, groups, s.alerting)
	s.scrubber = newScrubber(p, c, groups, s.alerting)
	return s
}
