package setup

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup/service"
)

// Protocol is a way to attach volumes. Its value is the gateway's configuration key.
type Protocol string

// The protocols.
const (
	ISCSI Protocol = "iscsi"
	NBD   Protocol = "nbd"
)

var standardPorts = map[Protocol]int{ISCSI: 3260, NBD: 10809}

// portsTried is the number of ports, from the standard one on, among which a gateway gets the first
// free one.
const portsTried = 10

// clonePort is the first port for the iSCSI target of a node. It follows those of the gateways.
const clonePort = 3270

// ForVolume returns the changes that let the gateway of this source host serve a new volume over a
// protocol, and the gateway's data directory. With adopt, they also give it access to existing
// disks. After a set-up without libvirt, no change is needed.
func ForVolume(ctx context.Context, protocol Protocol, adopt bool) (_ []Change, data string, err error) {
	p := &planner{}
	if p.user, err = service.LookupUser(); err != nil {
		return nil, "", err
	}
	if p.node, err = loadSettings(service.Provider); err != nil {
		return nil, "", err
	}
	if err := p.loadGateways(ctx, sourceHost); err != nil {
		return nil, "", err
	}

	if !p.gateway.exists && hasOwnVolumes(ctx, p.otherGateway.role) { // a finished move has made a standby host their home
		p.gateway, p.otherGateway = p.otherGateway, p.gateway
	}

	g := p.gateway
	if !g.exists {
		return nil, "", api.Advise(fmt.Errorf("%w: this computer is not a source host", api.ErrConflict),
			"run the command on the gateway of the source site, or choose a gateway with --service or --context. "+
				"If that site is moving here, finish its move first")
	}

	if err := p.open(protocol); err != nil {
		return nil, "", err
	}
	if adopt {
		p.allowAllDisks()
	}
	if err := p.save(g); err != nil {
		return nil, "", err
	}
	if g.stale {
		err = p.start(ctx, g)
	}
	return p.changes, g.role.Data(), err
}

// configureFrontends chooses the protocols of the gateway. An existing gateway that has either
// protocol keeps its addresses.
//
// The gateway of a standby host gets iSCSI, so that a failover needs no change of its settings. It
// gets NBD only on request, because NBD has no secrets, and could admit hosts that the gateway at
// home did not. A source host without libvirt gets both, because opening one later needs a restart.
func (p *planner) configureFrontends(role hostRole) error {
	g := p.gateway
	closed := g.ISCSI == config.Off && g.NBD == config.Off
	standbyNeedsISCSI := role == standbyHost && (closed || !g.exists)
	sourceNeedsBoth := role == sourceHost && p.volumesOnly && !g.exists

	if !g.exists {
		g.ISCSI, g.NBD = config.Off, config.Off
	}

	// If all ports are taken, iSCSI stays off. The readiness of a plan that serves volumes then
	// reports that.
	if standbyNeedsISCSI || sourceNeedsBoth {
		g.ISCSI = p.unusedAddress(ISCSI)
	}
	if sourceNeedsBoth {
		g.NBD = p.unusedAddress(NBD)
	}

	if p.NBD {
		if err := p.open(NBD); err != nil {
			return err
		}
	}

	if !g.exists || standbyNeedsISCSI {
		g.set("nbd", scalar(g.NBD))
		g.set("iscsi", scalar(g.ISCSI))
	}

	return nil
}

// open makes the gateway listen on all addresses for a protocol that is off.
func (p *planner) open(protocol Protocol) error {
	address := p.gateway.address(protocol)
	if *address != config.Off {
		return nil
	}
	if *address = p.unusedAddress(protocol); *address == config.Off {
		first := standardPorts[protocol]
		return api.Advise(fmt.Errorf("%w: the ports %d to %d are all in use; nothing was changed", api.ErrConflict, first, first+portsTried-1),
			"stop a program that uses one of them")
	}
	p.gateway.set(string(protocol), scalar(*address))
	return nil
}

func (s *settings) address(protocol Protocol) *string {
	if protocol == NBD {
		return &s.NBD
	}
	return &s.ISCSI
}

// unusedAddress returns config.Off if all ports are taken.
func (p *planner) unusedAddress(protocol Protocol) string {
	configured := p.node.ServeISCSI + "," + p.node.ServeNBD
	if p.otherGateway.exists {
		configured += "," + *p.otherGateway.address(protocol)
	}

	return firstFreeAddress(standardPorts[protocol], configured)
}

// serveClonesOverISCSI lets hosts rehearse a move on the node's clones. The volumes' access rules
// apply there too, and a volume with a secret admits no other protocol.
func (p *planner) serveClonesOverISCSI() {
	if !p.node.has("serve_iscsi") {
		p.node.set("serve_iscsi", scalar(firstFreeAddress(clonePort, "")))
	}
}

// firstFreeAddress tries portsTried ports, except those in a list of configured addresses. It returns
// config.Off if all are taken.
func firstFreeAddress(port int, configured string) string {
	for i := range portsTried {
		address := fmt.Sprint(":", port+i)
		if strings.Contains(configured+",", address+",") {
			continue
		}
		if l, err := net.Listen("tcp", address); err == nil && l.Close() == nil {
			return address
		}
	}

	return config.Off
}
