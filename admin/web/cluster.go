package web

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
)

func (s *Site) clusterPage() *page {
	return &page{
		path: "/cluster",
		file: "cluster.html",
		nav:  "cluster",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title, v.model = "Cluster", clusterFrame{HasNode: v.status.Role != api.RoleGateway, HasSites: v.managesSites()}
			return nil
		},
		parts: clusterParts,
	}
}

// clusterFrame is the static content of the cluster page.
type clusterFrame struct {
	HasNode  bool // only a node can change the membership
	HasSites bool
}

// clusterView is the live content of the cluster page.
type clusterView struct {
	Cluster   *api.Cluster // nil while it is not known
	Answering int
	Placement api.Placement
	Nodes     []nodeRow
	Work      []api.Job // running jobs that check or repair stored data
	Store     *api.Store
	Space     []api.Space
	Health    api.Health
	Volumes   []api.Volume
	Disks     []api.Disk
	Admin     bool
	Role      api.Role
}

const placementEvery = 5 * time.Second

func clusterParts(ctx context.Context, v *visit) ([]part, error) {
	view := clusterView{
		Cluster: v.status.Cluster,
		Store:   v.status.Store,
		Disks:   v.status.Disks,
		Admin:   v.viewer.MayAdminister(),
		Role:    v.status.Role,
		Health:  v.status.Health,
		Volumes: v.status.Volumes,
		Space:   v.status.Space,
	}

	if view.Cluster != nil {
		for _, n := range view.Cluster.Nodes {
			if n.Reachable {
				view.Answering++
			}
			view.Nodes = append(view.Nodes, nodeRow{n, v.site.history.forecastNode(n)})
		}
	}

	view.Work = runningChecks(v.site.opt.Source.Jobs())
	view.Placement, _ = cachedCall(v, "placement", placementEvery, func() (api.Placement, error) { // none without a cluster
		return v.site.opt.Source.Placement(ctx)
	})

	parts := []part{{"nodes", "nodes", view}, {"placement", "placement", view}, {"work", "work", view}, {"store", "store", view}, {"disks", "clusterdisks", view}}
	if v.managesSites() {
		sites := sitesOf(ctx, v)
		parts = append(parts, part{"sites", "sitelist", sites}, part{"sitegateway", "gatewayoptions", sites.Gateways})
	}
	return parts, nil
}

// nodeRow is a node with the forecast for its disk.
type nodeRow struct {
	api.Node
	Forecast api.Space
}

// checkingKinds are the jobs that check or repair what is stored.
var checkingKinds = []string{"scrub", "verify", "verifyDisk", "repairDisk"}

// runningChecks returns the running jobs of checkingKinds.
func runningChecks(all []api.Job) (out []api.Job) {
	for _, j := range all {
		if !j.Over() && slices.Contains(checkingKinds, j.Kind) {
			out = append(out, j)
		}
	}
	return out
}

// forecastNode computes the forecast for a node's disk from its recent growth.
func (h *history) forecastNode(n api.Node) api.Space {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.nodes[n.Name].Extrapolate(api.Space{SizeBytes: n.DiskBytes, FreeBytes: n.FreeBytes})
}

// recordStoresLocked records the disk usage of all nodes.
func (h *history) recordStoresLocked(st api.Status) {
	if st.Cluster == nil {
		return
	}

	there := make(map[string]bool)
	for _, n := range st.Cluster.Nodes {
		there[n.Name] = true
		if n.DiskBytes == 0 {
			continue // the node is unreachable or does not report its usage
		}
		trend := h.mu.nodes[n.Name]
		trend.Add(st.Now, n.DiskBytes-n.FreeBytes)
		h.mu.nodes[n.Name] = trend
	}

	maps.DeleteFunc(h.mu.nodes, func(name string, _ forecast.Trend) bool { return !there[name] })
}
