package setup

import (
	"fmt"
	"net"
	"strings"

	"github.com/weirstor/weir/appliance/config"
)

// The ports for the iSCSI target of a standby gateway. The first is the standard one.
const firstISCSIPort, lastISCSIPort = 3260, 3269

// configureFrontends lets hosts reach the gateway of a standby host, so that a failover needs no change of its settings. NBD stays off,
// because it has no secrets. An existing gateway that has either protocol keeps its addresses.
func (p *planner) configureFrontends(role hostRole) {
	g := p.gateway
	if g.exists && (role == sourceHost || g.ISCSI != config.Off || g.NBD != config.Off) {
		return
	}
	address := config.Off
	if role == standbyHost {
		address = p.unusedISCSIAddress()
	}
	g.set("nbd", scalar(config.Off))
	g.set("iscsi", scalar(address))
}

// unusedISCSIAddress returns config.Off if all ports are taken. The readiness of a plan that serves volumes then reports that.
func (p *planner) unusedISCSIAddress() string {
	configured := p.node.ServeISCSI
	if p.otherGateway.exists {
		configured += "," + p.otherGateway.ISCSI
	}
	for port := firstISCSIPort; port <= lastISCSIPort; port++ {
		address := fmt.Sprint(":", port)
		if strings.Contains(configured+",", address+",") {
			continue
		}
		if l, err := net.Listen("tcp", address); err == nil && l.Close() == nil {
			return address
		}
	}
	return config.Off
}
