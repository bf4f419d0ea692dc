package failover

import (
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/replicate/rpc"
)

// servedCache has the latest result for each served group, so that listing the groups needs no
// order. The zero value is ready.
type servedCache struct {
	mu      sync.Mutex
	byGroup map[string]cachedResult
}

type cachedResult struct {
	since  int64 // identifies the live place
	served api.Served
}

func (c *servedCache) put(g *rpc.GroupStatus, served api.Served) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byGroup == nil {
		c.byGroup = map[string]cachedResult{}
	}
	c.byGroup[string(g.GetGroup())] = cachedResult{g.GetMachine().GetLive().GetSince(), served}
}

// get returns nil for a group that is not served. The result has no volumes if no request has asked
// the gateway since the start.
func (c *servedCache) get(g *rpc.GroupStatus) *api.Served {
	if !describe.Served(g) {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	live := g.GetMachine().GetLive()
	if cached, ok := c.byGroup[string(g.GetGroup())]; ok && cached.since == live.GetSince() {
		return &cached.served
	}

	return &api.Served{
		Gateway: g.GetGatewayName(),
		Group:   g.GetName(),
		Home:    describe.HomeName(g),
		Copied:  !handedOut(live),
	}
}

// hostSteps returns the instructions for all volumes. The node writes them, because a gateway must
// not choose the commands.
func hostSteps(volumes []api.ServedVolume) (steps []api.HostSteps) {
	for _, v := range volumes {
		for _, recipe := range hostconfig.AttachServedVolume(v).Steps {
			steps = append(steps, api.HostSteps{
				Volume: v.Name,
				On:     recipe.On,
				Lines:  recipe.Lines,
				Detach: recipe.Detach,
				Mount:  recipe.Mount,
			})
		}
	}

	return steps
}
