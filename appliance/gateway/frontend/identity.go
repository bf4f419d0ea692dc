package frontend

import (
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/machine/attach"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/target"
)

// identityOf returns the description by which an NBD host recognizes a device when it reconnects.
// That of a volume includes the gateway, because another gateway's copy may lack writes that the
// host has cached. The two gateways of a pair have one ID.
func identityOf(groups *group.Set, name string, d target.Device) string {
	switch d := d.(type) {
	case *pointdev.Device:
		return attach.Describe(ident.UUID(d.ID()).String())
	case *clone.Device:
		return attach.Describe(ident.UUID(d.ID()).String())
	case outdatedVolume:
		return attach.Describe(d.id.String())
	case *intercept.Handle:
		content := d.Volume().ID().String()
		if g, _, err := groups.LookUp(name); err == nil { // otherwise the volume has just been deleted
			content += "." + g.Shared.GatewayID.String()
		}
		return attach.Describe(content)
	}

	return ""
}
