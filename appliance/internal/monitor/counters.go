package monitor

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
)

// Counters implements admin.Overview.
func (s *Overview) Counters() api.Status {
	st := api.Status{Now: s.proc.Clock.Now()}
	if s.proc.CheckStarted() != nil {
		return st
	}
	seen, _, _ := s.cluster.Latest()
	if seen != nil {
		c := describe.Cluster(seen)
		st.Cluster = &c
	}
	if !s.proc.HasGateway() {
		st.Volumes = make([]api.Volume, 0, len(seen.GetGroups()))
		for _, g := range seen.GetGroups() {
			for _, v := range g.GetVolumes() {
				st.Volumes = append(st.Volumes, api.Volume{ID: describe.UUID(v.GetVolume()), Chunks: describe.Counts(describe.ClassCounts(v))})
			}
		}
		return st
	}
	groups := s.groups.Serving()
	st.Groups, st.Volumes = make([]api.Group, 0, len(groups)), make([]api.Volume, 0, len(groups))
	for _, g := range groups {
		addCounters(g, &st)
	}
	return st
}

// addCounters adds those of the group and of its volumes.
func addCounters(g *group.Group, st *api.Status) {
	var sent replicate.Status
	var wire api.Wire
	if g.Shipper != nil {
		sent, wire.SentBytes = g.Shipper.Status(), g.Home.Traffic.Sent.Load()
	}
	for _, v := range g.Path.Volumes() {
		out := api.Volume{ID: v.ID().String(), Host: group.DescribeHost(v.Stats()), Latency: make([]api.Latency, 0, intercept.NumOperations)}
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
	st.Groups = append(st.Groups, api.Group{ID: g.Path.ID().String(), Wire: wire})
}
