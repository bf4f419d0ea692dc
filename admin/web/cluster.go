package web

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) clusterPage() *page {
	return &page{path: "/cluster", file: "cluster.html", nav: "cluster", role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title, v.model = "Cluster", clusterFrame{HasNode: v.status.Role != api.RoleGateway}
			return nil
		},
		parts: clusterParts}
}

// clusterFrame is the static content of the cluster page.
type clusterFrame struct {
	HasNode bool // only a node can change the membership
}

// clusterView is the live content of the cluster page.
type clusterView struct {
	Cluster   *api.Cluster // nil while it is not known
	Answering int
	Placement api.Placement
	Nodes     []nodeRow
	Work      []api.Job // running jobs that check or repair stored data
	Store     *api.Store
	Health    api.Health
	Volumes   []api.Volume
	Disks     []api.Disk
	Admin     bool
	Role      api.Role
}

// forecast predicts when a node's disk will be full.
type forecast struct {
	Known bool
	Free  uint64
	Size  uint64
	Used  float64       // percent
	Rate  float64       // growth in bytes per second
	Over  time.Duration // the period over which Rate was measured
	Left  float64       // seconds at that rate; 0 when it does not grow
}

const (
	placementEvery = 5 * time.Second
	forecastLeast  = time.Minute // shortest measurement for a forecast
)

func clusterParts(ctx context.Context, v *visit) ([]part, error) {
	view := clusterView{Cluster: v.status.Cluster, Store: v.status.Store, Disks: v.status.Disks, Admin: v.viewer.MayAdminister(), Role: v.status.Role,
		Health: v.status.Health, Volumes: v.status.Volumes}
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
	return []part{{"nodes", "nodes", view}, {"placement", "placement", view}, {"work", "work", view}, {"store", "store", view}, {"disks", "clusterdisks", view}}, nil
}

// nodeRow is a node with the forecast for its disk.
type nodeRow struct {
	api.Node
	Forecast forecast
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
func (h *history) forecastNode(n api.Node) forecast {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.mu.nodes[n.Name]
	if r == nil {
		r = &ring[storeSample]{}
	}
	return forecastOf(n.DiskBytes, n.FreeBytes, r)
}

// recordStoresLocked records the disk usage of all nodes.
func (h *history) recordStoresLocked(st api.Status) {
	h.mu.stored = st.Now
	if st.Cluster == nil {
		return
	}
	there := make(map[string]bool)
	for _, n := range st.Cluster.Nodes {
		there[n.Name] = true
		if n.DiskBytes == 0 {
			continue // the node is unreachable or does not report its usage
		}
		r := h.mu.nodes[n.Name]
		if r == nil {
			r = &ring[storeSample]{kept: storeKept}
			h.mu.nodes[n.Name] = r
		}
		r.add(storeSample{st.Now, n.DiskBytes - n.FreeBytes})
	}
	maps.DeleteFunc(h.mu.nodes, func(name string, _ *ring[storeSample]) bool { return !there[name] })
}

// forecastOf extrapolates the samples to the time when the disk is full.
func forecastOf(size, free uint64, samples *ring[storeSample]) forecast {
	f := forecast{Known: size > 0, Free: free, Size: size}
	if f.Known {
		f.Used = 100 * (1 - float64(f.Free)/float64(f.Size))
	}
	var first, last storeSample
	samples.each(func(s storeSample) {
		if first.At.IsZero() {
			first = s
		}
		last = s
	})
	f.Over = last.At.Sub(first.At).Round(time.Second)
	if f.Over < forecastLeast || last.Bytes <= first.Bytes {
		return f
	}
	f.Rate = float64(last.Bytes-first.Bytes) / f.Over.Seconds()
	f.Left = float64(f.Free) / f.Rate
	return f
}
