package appliance

import (
	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/appliance/internal/gate"
)

// parts is admin.Backend: each call goes to the part that has the method. All parts exist in every role and from before the start; one
// that has nothing to do in a role says so.
type parts struct {
	*overview
	*alerting
	*frontends
	*gateway
	*groupControl
	*volumes
	*mover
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
	*failovers
	*clusterNode

	groups   *groupSet
	cluster  *cluster
	renewals *renewals
}

var _ admin.Backend = (*parts)(nil)

// newParts gives each part what it may call. Nothing is opened yet.
func newParts(p *process) *parts {
	node := &clusterNode{process: p}
	c := &cluster{process: p, node: node, book: &addressBook{p, node}}
	groups := &groupSet{process: p, cluster: c}
	x := &parts{clusterNode: node, cluster: c, groups: groups, renewals: &renewals{s: p}}
	x.pins = &pins{process: p, cluster: c}
	x.clones = &clones{process: p, cluster: c, groups: groups, pins: x.pins, fills: newFills()}
	x.frontends = &frontends{process: p, groups: groups, clones: x.clones}
	x.gateway = &gateway{groups: groups, common: &common{process: p, cluster: c, pins: x.pins, renewals: x.renewals,
		dropSessions: x.frontends.dropSessions, cloned: x.clones.cloned}}
	x.groupControl = &groupControl{groups: groups}
	x.volumes = &volumes{process: p, groups: groups}
	x.mover = &mover{groups: groups}
	x.pointReader = &pointReader{process: p, cluster: c, groups: groups, pins: x.pins}
	x.points = &points{process: p, cluster: c, groups: groups, pins: x.pins, readings: &x.pointReader.readings}
	x.policies = &policies{process: p, cluster: c, groups: groups, node: node}
	x.inspector = &inspector{process: p, cluster: c, groups: groups, pins: x.pins}
	x.standbyDisks = &standbyDisks{process: p, cluster: c, groups: groups}
	x.membership = &membership{process: p, cluster: c, groups: groups, node: node}
	x.failovers = &failovers{process: p, cluster: c, gate: gate.New("")}
	x.alerting = &alerting{process: p, groups: groups, twins: x.frontends.twins}
	x.verifier = &verifier{cluster: c, groups: groups, alerts: x.alerting}
	x.scrubber = &scrubber{process: p, cluster: c, groups: groups, alerts: x.alerting}
	x.overview = &overview{process: p, cluster: c, groups: groups, node: node, alerts: x.alerting, sessions: x.frontends.Sessions}

	// The few calls that go back to a part further down this list.
	c.self.entries, x.pins.needed, x.clones.hosts, x.alerting.overview = groups.all, x.clones.needs, x.frontends, x.overview
	x.gateway.owner = x.gateway
	return x
}
