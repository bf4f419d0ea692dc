package appliance

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
)

// Counters implements admin.Overview.
func (s *overview) Counters() api.Status {
	st := api.Status{Now: s.proc.clock.Now()}
	if s.proc.up() != nil {
		return st
	}
	seen, _, _ := s.cluster.latest()
	if seen != nil {
		c := describeCluster(seen)
		st.Cluster = &c
	}
	if !s.proc.hasGateway() {
		st.Volumes = make([]api.Volume, 0, len(seen.GetGroups()))
		for _, g := range seen.GetGroups() {
			for _, v := range g.GetVolumes() {
				st.Volumes = append(st.Volumes, api.Volume{ID: uuidText(v.GetVolume()), Chunks: describeCounts(countsOf(v))})
			}
		}
		return st
	}
	groups := s.groups.serving()
	st.Groups, st.Volumes = make([]api.Group, 0, len(groups)), make([]api.Volume, 0, len(groups))
	for _, g := range groups {
		addCounters(g, &st)
	}
	return st
}

// addCounters adds those of the group and of its volumes.
func addCounters(g *group, st *api.Status) {
	var sent replicate.Status
	var wire api.Wire
	if g.shipper != nil {
		sent, wire.SentBytes = g.shipper.Status(), g.home.traffic.Sent.Load()
	}
	for _, v := range g.path.Volumes() {
		out := api.Volume{ID: v.ID().String(), Host: describeHost(v.Stats()), Latency: make([]api.Latency, 0, intercept.NumOperations)}
		for op := range intercept.NumOperations {
			all, _ := v.Latency(op)
			out.Latency = append(out.Latency, api.Latency{Operation: op.String(), Ops: all.Ops(), Seconds: all.Sum.Seconds()})
		}
		if n, ok := sent.Encodings[v.ID()]; ok {
			out.Chunks = lab.Counts(&n)
		}
		wire.HostBytes += out.Host.WrittenBytes
		st.Volumes = append(st.Volumes, out)
	}
	st.Groups = append(st.Groups, api.Group{ID: g.path.ID().String(), Wire: wire})
}
