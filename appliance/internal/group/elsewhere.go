package group

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
)

// Elsewhere is the same at the gateway that they have left.
func (g *Group) Elsewhere() *api.Elsewhere {
	if g.Diverged.Get() == nil {
		return nil
	}
	c, _, err := g.Cluster.LatestOf(g.Path.ID())
	out := &api.Elsewhere{From: g.Proc.CertName + "/" + g.Name, Unknown: c == nil && err != nil}
	if c != nil {
		if e := describe.Elsewhere(c); e != nil {
			out = e
		} else if c.GetGatewayName() != g.Proc.CertName {
			out.Holder = c.GetGatewayName()
		}
	}
	if !out.FailedOver && !g.Moved() {
		return nil
	}
	return out
}
