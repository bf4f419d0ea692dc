package appliance

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/nodehealth"
)

// faultHealth is the health of a system whose cluster has a fault of one of the kinds, by the latest look.
func (c *cluster) faultHealth(kinds ...string) api.Health {
	st, _, _ := c.latest()
	for _, f := range nodehealth.Faults(st) {
		if slices.Contains(kinds, f.Kind) {
			return api.Health{State: api.HealthDegraded, Reason: f.Reason, Action: f.Action}
		}
	}
	return api.Health{State: api.HealthOK}
}

// withoutNode is what is left of c when a node is removed.
func withoutNode(c api.Cluster, name string) api.Cluster {
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n api.Node) bool { return n.Name == name })
	c.Faults = slices.DeleteFunc(c.Faults, func(f api.ClusterFault) bool { return f.Node == name })
	if c.Leader == name {
		c.Leader = ""
	}
	return c
}
