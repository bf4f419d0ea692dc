package describe

import (
	"bytes"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// LostHealth returns degraded health for the first group whose newest recovery point has lost
// ranges.
func LostHealth(groups []*rpc.GroupStatus) api.Health {
	for _, g := range groups {
		var ranges []string
		for _, r := range g.GetLost() {
			for _, v := range g.GetVolumes() {
				if bytes.Equal(v.GetVolume(), r.GetVolume()) {
					ranges = append(ranges, fmt.Sprintf("%d bytes at %d of volume %s", r.GetLength(), r.GetOffset(), v.GetName()))
				}
			}
		}

		if len(ranges) > 0 {
			return api.Health{
				State:  api.HealthDegraded,
				Reason: "the newest recovery point of group " + GroupName(g) + " has lost blocks: " + api.ShortList(ranges, NamesMax) + "; its other data can be read",
				Action: api.Step("start any unreachable nodes; to repair the blocks that still have a good copy, and to list the others, run on the gateway", "weir scrub"),
			}
		}
	}

	return api.Health{State: api.HealthOK}
}
