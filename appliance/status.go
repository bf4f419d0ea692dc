package appliance

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// overview describes the whole from what the other parts know already. It has no state, and waits for nobody.
type overview struct {
	proc    *process
	cluster *cluster
	groups  *groupSet

	alerts  *alerting
	hosts   attachedHosts
	version string
}

// attachedHosts reports on the hosts that are attached to the frontends.
type attachedHosts interface {
	Sessions() []api.Session
	twins(now time.Time) map[string]string
}

// newMonitor returns the two halves of the monitor: alerts are evaluated on the status, and the status lists the firing alerts.
func newMonitor(p *process, c *cluster, groups *groupSet, hosts attachedHosts, version string) (*overview, *alerting) {
	o := &overview{proc: p, cluster: c, groups: groups, hosts: hosts, version: version}
	o.alerts = &alerting{proc: p, groups: groups, overview: o, hosts: hosts}
	return o, o.alerts
}

// Health implements admin.Overview.
func (s *overview) Health() api.Health {
	switch p := s.proc.phase(); {
	case p == api.HealthStarting:
		what, progress := s.proc.opening()
		return api.Health{State: p, Reason: what, Progress: progress}
	case p == api.HealthStopping:
		return api.Health{State: p, Reason: "shutting down"}
	}
	if s.proc.hasGateway() {
		if h := s.groups.health(); h.State != api.HealthOK {
			return h
		}
	}
	if s.cluster.localNode != nil && s.cluster.localNode.Removed() {
		return nodehealth.Removed(s.proc.role, s.cluster.localNode.Name())
	}
	if h := bucketHealth(s.cluster.localNode); h.State != api.HealthOK {
		return h
	}
	if !s.proc.hasGateway() {
		if h := contactHealth(s.cluster, s.proc.clock.Now()); h.State != api.HealthOK {
			return h
		}
	}
	return s.cluster.health()
}

// Status implements admin.Overview.
func (s *overview) Status() api.Status {
	st := api.Status{
		Version: s.version, Role: s.proc.role, Node: s.proc.shownName(), Started: s.proc.started, Now: s.proc.clock.Now(), Data: s.proc.cfg.Data,
		Health: s.Health(), Addresses: s.proc.Addresses(), Alerts: s.alerts.firing(),
	}
	if s.proc.up() != nil {
		return st
	}
	st.Store = describeStore(s.cluster.localNode, s.proc.cfg.Data)
	seen, disks, _ := s.cluster.latest()
	if seen != nil {
		c := describeCluster(seen)
		st.Cluster = &c
	}
	st.Outage, st.Disks = s.cluster.outage(), describeDisks(disks, seen)
	switch {
	case s.proc.hasGateway():
		entries := s.groups.all()
		st.Groups = slices.Grow(st.Groups, len(entries))
		for _, entry := range entries {
			g, volumes := entry.describe()
			st.Groups, st.Volumes = append(st.Groups, g), append(st.Volumes, volumes...)
		}
		if len(st.Groups) == 1 { // programs that know one group see by these two how far a decision about it is
			if st.Started = st.Groups[0].Opened; st.Groups[0].Health.State == api.HealthStarting {
				st.Health = st.Groups[0].Health
			}
		}
		st.Disks = ownDisks(st.Disks, s.groups.volumes())
	case seen != nil:
		st.Groups, st.Volumes = describeGroups(seen, st.Now)
	}
	countStalled(st.Groups, disks)
	return st
}

// describeCounts lists the counts of a point; in which encodings its changes travelled is not kept.
func describeCounts(counts codec.ClassCounts) []api.ChunkCount {
	var out []api.ChunkCount
	for i, n := range counts {
		if n.Chunks > 0 {
			out = append(out, api.ChunkCount{Class: classify.Class(i).String(), Encoding: "all",
				Chunks: n.Chunks, Bytes: n.HostBytes, WireBytes: n.WireBytes})
		}
	}
	return out
}

func countsOf(m *rpc.VolumeState) codec.ClassCounts {
	var out codec.ClassCounts
	for i, n := range m.GetClasses() {
		if i < len(out) {
			out[i] = codec.ClassCount{Chunks: n.GetChunks(), HostBytes: n.GetHostBytes(), WireBytes: n.GetWireBytes(), ShareBytes: n.GetShareBytes()}
		}
	}
	return out
}

// describeGroups returns groups and volumes as a provider knows them.
func describeGroups(st *rpc.StatusReply, now time.Time) (groups []api.Group, volumes []api.Volume) {
	for _, g := range st.GetGroups() {
		out := api.Group{Name: g.GetName(), ID: uuidText(g.GetGroup()), Replication: "on", Committed: describePoint(g.GetHead()),
			Error: g.GetIngestError(), Quota: describeQuota(g), Kept: describeKept(g)}
		out.Timeline, out.Elsewhere = out.Committed.Timeline, elsewhereOf(g)
		describeContact(&out, g, now)
		for _, v := range g.GetVolumes() {
			out.Volumes = append(out.Volumes, v.GetName())
			volumes = append(volumes, api.Volume{
				Name: v.GetName(), ID: uuidText(v.GetVolume()), Group: g.GetName(), GroupID: out.ID, Size: v.GetSize(), BlockSize: int(v.GetBlockSize()),
				State: fmt.Sprintf("%x", v.GetStateHash()), Chunks: describeCounts(countsOf(v)),
			})
		}
		groups = append(groups, out)
	}
	return groups, volumes
}
