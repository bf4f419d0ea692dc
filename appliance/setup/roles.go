package setup

import (
	"context"
	"os"

	"github.com/weirstor/weir/appliance/setup/service"
)

// hostRole is the part that a host has in one cluster.
type hostRole string

const (
	sourceHost  hostRole = "source host"
	standbyHost hostRole = "standby host"
)

// loadGateways chooses the gateway for a role. A host that gains a role keeps its present gateway
// unchanged.
func (p *planner) loadGateways(ctx context.Context, role hostRole) error {
	first, err := loadSettings(service.Gateway)
	if err != nil {
		return err
	}

	second, err := loadSettings(service.SecondGateway)
	if err != nil {
		return err
	}

	hasNode := p.node.exists || p.node.identity != nil
	switch linked := service.SourceGateway(); {
	case linked != "":
		p.sourceGateway = linked
	case role == sourceHost && p.ReplaceStandby && p.node.exists && sameCluster(first, p.node) && second.identity == nil:
		p.leavesOwnNode = true
	case role == standbyHost && !sameCluster(first, p.node) && second.identity == nil && isFormerHome(ctx, first.role):
		p.rejoins = true
	case sameCluster(second, p.node), role == standbyHost && !hasNode && first.identity != nil:
		p.sourceGateway = service.Gateway
	case second.identity != nil, role == sourceHost && p.node.exists:
		p.sourceGateway = service.SecondGateway
	}

	p.gateway, p.otherGateway = first, second
	if role == sourceHost && p.sourceGateway == service.SecondGateway || role == standbyHost && p.sourceGateway == service.Gateway {
		p.gateway, p.otherGateway = second, first
	}
	return nil
}

func sameCluster(a, b *settings) bool {
	return a.identity != nil && b.identity != nil && a.identity.Identity.Cluster == b.identity.Identity.Cluster
}

// linkSource records which gateway has which role. It precedes the configuration files, from which
// loadGateways could not tell that.
func (p *planner) linkSource(role hostRole) {
	if p.sourceGateway != service.SourceGateway() {
		p.add(func(context.Context) error { return os.Symlink(string(p.sourceGateway), service.SourceLink) },
			"Make this computer a %s in addition to its present role. Link %s to the gateway of its own VMs.", role, service.SourceLink)
	}
}

// servicesOf returns the services that a finished set-up runs for a role.
func servicesOf(role hostRole) []service.Role {
	source, standby := service.Gateway, service.Gateway
	switch service.SourceGateway() {
	case service.Gateway:
		standby = service.SecondGateway
	case service.SecondGateway:
		source = service.SecondGateway
	}
	if role == sourceHost {
		return []service.Role{source}
	}
	return []service.Role{service.Provider, standby}
}
