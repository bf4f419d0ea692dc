package appliance

import (
	"bytes"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// fullName is how commands name a group of the cluster.
func fullName(g *rpc.GroupStatus) string { return g.GetGatewayName() + "/" + g.GetName() }

// failedOver reports whether a group was failed over, and no gateway has taken it since.
func failedOver(g *rpc.GroupStatus) bool {
	id, err := rpc.ToUUID(g.GetGroup())
	holder := chain.FailedOver(ident.GroupID{UUID: id})
	return err == nil && bytes.Equal(g.GetGateway(), holder[:])
}

// elsewhereOf is what a provider knows of servers that have left their gateway; nil while a gateway holds the group.
func elsewhereOf(g *rpc.GroupStatus) *api.Elsewhere {
	if !failedOver(g) && g.GetContact().GetState() != string(contact.Moved) {
		return nil
	}
	return &api.Elsewhere{From: fullName(g), FailedOver: failedOver(g)}
}

// elsewhere is the same at the gateway that they have left.
func (g *group) elsewhere() *api.Elsewhere {
	if g.parted.get() == nil {
		return nil
	}
	c, _, err := g.cluster.latestOf(g.path.ID())
	out := &api.Elsewhere{From: g.proc.certName + "/" + g.name, Unknown: c == nil && err != nil}
	if c != nil {
		if e := elsewhereOf(c); e != nil {
			out = e
		} else if c.GetGatewayName() != g.proc.certName {
			out.Holder = c.GetGatewayName()
		}
	}
	if !out.FailedOver && !g.moved() {
		return nil
	}
	return out
}
