package cluster

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/replicate/rpc"
)

// FaultHealth is the health of a system whose cluster has a fault of one of the kinds, by the latest look.
func (c *Client) FaultHealth(kinds ...string) api.Health {
	st, _, _ := c.Latest()
	for _, f := range nodehealth.Faults(st) {
		if slices.Contains(kinds, f.Kind) {
			return api.Health{State: api.HealthDegraded, Reason: f.Reason, Action: f.Action}
		}
	}
	return api.Health{State: api.HealthOK}
}

// Health looks at the provider cluster and the disks.
func (c *Client) Health() api.Health {
	_, disks, _ := c.Latest()
	if o := c.Outage(); o != nil {
		return OutageHealth(o)
	}
	if h := c.FaultHealth(api.FaultMajority, api.FaultNodeDown); h.State != api.HealthOK {
		return h // before the disks, which fail with their node
	}
	if h := DiskHealth(disks); h.State != api.HealthOK {
		return h
	}
	return c.FaultHealth(api.FaultNodeFull, api.FaultBucket, api.FaultNodeLacks)
}

// DiskHealth tells of the first disk that does not follow.
func DiskHealth(disks []*rpc.DiskStatus) api.Health {
	for _, d := range disks {
		switch d.GetState() {
		case "conflict":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s was changed by somebody else", d.GetDisk().GetPlace()),
				Action: describe.Disk(d).WayOut()}
		case "failed":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s: %s", d.GetDisk().GetPlace(), d.GetError())}
		}
	}
	return api.Health{State: api.HealthOK}
}
