package appliance

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/replicate/rpc"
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

// health looks at the provider cluster and the disks.
func (c *cluster) health() api.Health {
	_, disks, _ := c.latest()
	if o := c.outage(); o != nil {
		return outageHealth(o)
	}
	if h := c.faultHealth(api.FaultMajority, api.FaultNodeDown); h.State != api.HealthOK {
		return h // before the disks, which fail with their node
	}
	if h := diskHealth(disks); h.State != api.HealthOK {
		return h
	}
	return c.faultHealth(api.FaultNodeFull, api.FaultBucket, api.FaultNodeLacks)
}

// diskHealth tells of the first disk that does not follow.
func diskHealth(disks []*rpc.DiskStatus) api.Health {
	for _, d := range disks {
		switch d.GetState() {
		case "conflict":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s was changed by somebody else", d.GetDisk().GetPlace()),
				Action: describeDisk(d).WayOut()}
		case "failed":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s: %s", d.GetDisk().GetPlace(), d.GetError())}
		}
	}
	return api.Health{State: api.HealthOK}
}
