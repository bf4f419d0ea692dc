package appliance

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/appliance/lag"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

var _ admin.Backend = (*System)(nil)

// Health implements admin.Overview.
func (s *System) Health() api.Health {
	switch p := s.phase(); {
	case p == api.HealthStarting:
		what, progress := s.opening()
		return api.Health{State: p, Reason: what, Progress: progress}
	case p == api.HealthStopping:
		return api.Health{State: p, Reason: "shutting down"}
	}
	if s.gateway != nil {
		if h := s.gateway.health(); h.State != api.HealthOK {
			return h
		}
	}
	if s.provider != nil && s.provider.Removed() {
		return nodehealth.Removed(s.role, s.provider.Name())
	}
	if h := bucketHealth(s.provider); h.State != api.HealthOK {
		return h
	}
	if s.gateway == nil {
		if h := contactHealth(s.cluster, s.clock.Now()); h.State != api.HealthOK {
			return h
		}
	}
	return s.cluster.health()
}

// health looks at the write path and the shipper.
func (g *gateway) health() api.Health {
	switch err := g.parted.get(); {
	case g.moved():
		return api.Health{State: api.HealthOK}
	case err != nil:
		if e := g.elsewhere(); e != nil {
			return api.Health{State: api.HealthDegraded, Reason: "the group is read-only: it was failed over", Action: e.Action()}
		}
		return api.Health{State: api.HealthDegraded, Reason: "the group is read-only: " + err.Error(), Action: advicePart(err)}
	}
	if err := g.group.Err(); err != nil {
		return api.Health{State: api.HealthFailed, Reason: "writes are refused: " + err.Error(),
			Action: "look at the disk under the data folder; a restart recovers the log"}
	}
	if h := g.reverter.Health(); h.State != api.HealthOK {
		return h
	}
	if h := g.spaceHealth(); h.State != api.HealthOK {
		return h
	}
	if g.shipper == nil {
		return api.Health{State: api.HealthOK}
	}
	if h := g.system.renewals.health(g.system.cluster); h.State != api.HealthOK {
		return h
	}
	st := g.shipper.Status()
	if h := g.system.cluster.faultHealth(api.FaultMajority); h.State != api.HealthOK {
		return h
	}
	if o := g.system.cluster.outage(); o.Unreached() && replicationWord(st.State) == "on" {
		h := outageHealth(o)
		if g.group.SyncStatus().Degraded {
			h.Reason += "; " + syncDegraded
		}
		return h
	}
	if h := g.system.cluster.faultHealth(api.FaultNodeFull, api.FaultBucket); h.State != api.HealthOK && errors.Is(st.Refused, rpc.ErrFull) {
		h.Reason = "the provider takes in no points: " + h.Reason
		return h
	}
	if h := refusedHealth(cmp.Or(st.Refused, held(g.client.Trouble()))); h.State != api.HealthOK {
		return h
	}
	if h := wentBackHealth(st); h.State != api.HealthOK {
		return h
	}
	if g.group.SyncStatus().Degraded {
		return api.Health{State: api.HealthDegraded, Reason: syncDegraded,
			Action: "look at the providers and at the network; it waits again when commits keep up"}
	}
	switch st.State {
	case replicate.Blocked:
		return api.Health{State: api.HealthDegraded, Reason: "replication waits for an operator: " + st.Reason,
			Action: "decide which side is right: weir group restore or weir group overwrite"}
	case replicate.Connecting:
		if st.Reason != "" {
			return api.Health{State: api.HealthDegraded, Reason: "no session with the provider: " + st.Reason,
				Action: "it is tried again by itself; look at the providers and at the network"}
		}
	case replicate.Fenced, replicate.Stopped:
		return api.Health{State: api.HealthFailed, Reason: "replication has stopped: " + st.Reason}
	}
	return api.Health{State: api.HealthOK}
}

const syncDegraded = "flushes are answered before they are committed, although the group is in mode sync"

// troubleGrace is how long calls may be tried again before that is worth a word: longer than an election takes.
const troubleGrace = 10 * time.Second

// errUnreached says that no provider has answered.
var errUnreached = errors.New("none is reached")

// held says why calls are held up, nil while they are not.
func held(t rpc.Trouble) error {
	switch {
	case t.Err == nil || time.Since(t.Since) < troubleGrace:
		return nil
	case t.Quorum:
		return fmt.Errorf("%w: %w", rpc.ErrNoQuorum, t.Err)
	}
	return fmt.Errorf("%w: %s", errUnreached, rpc.Cause(t.Err))
}

// refusedHealth says why the provider takes in no points, and what can be done.
func refusedHealth(refused error) api.Health {
	h := api.Health{State: api.HealthDegraded}
	switch {
	case errors.Is(refused, rpc.ErrQuota):
		h.Reason, h.Action = "the provider takes in no more of the group: ", quotaAdvice
	case errors.Is(refused, rpc.ErrFull):
		h.Reason, h.Action = "the provider takes in no points: ", "make room on the disks of the provider nodes, delete snapshots, or shorten retention; it goes on by itself"
	case errors.Is(refused, rpc.ErrNoQuorum):
		h.Reason, h.Action = "the provider takes in no points: ", "start the provider nodes that do not answer (weir cluster status); it goes on by itself"
	case errors.Is(refused, errUnreached):
		h.Reason, h.Action = "the provider takes in no points: ", "look at the providers and at the network; it is tried again by itself"
	default:
		return api.Health{State: api.HealthOK}
	}
	h.Reason += refused.Error()
	return h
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
	for _, d := range disks {
		switch d.GetState() {
		case "conflict":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s was changed by somebody else", d.GetDisk().GetPlace()),
				Action: describeDisk(d).WayOut()}
		case "failed":
			return api.Health{State: api.HealthDegraded, Reason: fmt.Sprintf("disk %s: %s", d.GetDisk().GetPlace(), d.GetError())}
		}
	}
	return c.faultHealth(api.FaultNodeFull, api.FaultBucket)
}

// Status implements admin.Overview.
func (s *System) Status() api.Status {
	st := api.Status{
		Version: Version(), Role: s.role, Node: s.shownName(), Started: s.started, Now: s.clock.Now(), Data: s.cfg.Data,
		Health: s.Health(), Addresses: s.Addresses(), Alerts: s.firing(),
	}
	if s.phase() == api.HealthStarting || s.cluster == nil {
		return st
	}
	st.Store = describeStore(s.provider, s.cfg.Data)
	seen, disks, _ := s.cluster.latest()
	if seen != nil {
		c := describeCluster(seen)
		st.Cluster = &c
	}
	st.Outage, st.Disks = s.cluster.outage(), describeDisks(disks, seen)
	switch {
	case s.gateway != nil:
		st.Groups = []api.Group{s.gateway.describe()}
		described := s.describer()
		for _, v := range s.gateway.group.Volumes() {
			st.Volumes = append(st.Volumes, described(v))
		}
		st.Disks = s.gateway.ownDisks(st.Disks)
	case seen != nil:
		st.Groups, st.Volumes = describeGroups(seen, st.Now)
	}
	countStalled(st.Groups, disks)
	return st
}

// describe returns what is known of the group on this gateway.
func (g *gateway) describe() api.Group {
	p := g.group.Pending()
	out := api.Group{
		Name: groupName, ID: g.group.ID().String(), Timeline: g.group.Timeline().String(), Replication: "off",
		Committed: apiPoint(g.group.Ledger().Committed), Sealed: p.EpochsSealed,
		Pending: api.Pending{Epochs: p.Epochs, Bytes: p.Bytes, ActiveBytes: p.ActiveBytes, OldestSealed: p.OldestSealed},
		Log:     api.Log{UsedBytes: p.LogUsed, BudgetBytes: p.LogBudget, NoSpace: p.NoSpace, Waiting: !p.FullSince.IsZero()},
		Rates:   g.describeRates(p),
	}
	if oldest := p.Oldest(); !oldest.IsZero() {
		out.LagSeconds = max(g.system.clock.Now().Sub(oldest).Seconds(), 0)
	}
	for _, v := range g.group.Volumes() {
		out.Volumes = append(out.Volumes, v.Name())
		out.Wire.HostBytes += v.Stats().Writes.Bytes
	}
	if err := g.group.Err(); err != nil {
		out.Error = err.Error()
	}
	out.Mode, out.Quota, out.Kept = g.mode(), g.quota(), g.kept()
	out.Deciding, out.DecidingProgress = string(g.file.get().Act), g.overwriting()
	out.Choices, out.Branches = g.choices(), g.branches()
	out.Moved, out.Elsewhere = g.moved(), g.elsewhere()
	if g.shipper == nil {
		return out
	}
	st := g.shipper.Status()
	out.Replication = replicationWord(st.State)
	if out.Error == "" {
		out.Error = st.Reason
	}
	if h := g.system.renewals.health(g.system.cluster); h.State != api.HealthOK && out.Replication == "on" {
		out.Replication, out.Error = replicationWord(replicate.Stopped), h.Reason
	}
	out.CutOff = out.Replication == "on" && !out.Moved && g.system.cluster.outage().Unreached()
	out.Committed.Time = st.HeadSealed
	out.Wire.SentBytes, out.Wire.ReceivedBytes = g.traffic.Sent.Load(), g.traffic.Received.Load()
	out.Wire.PackBytes, out.Wire.Epochs = st.PackBytes, st.Commits
	out.Wire.SavedBytes = int64(out.Wire.HostBytes) - int64(out.Wire.SentBytes)
	out.Stages, out.PackagingCPU = g.describeStages()
	out.ObjectiveSeconds, out.Limit = g.system.objective().Seconds(), g.limiter.describe()
	if l := lag.Explain(g.lagFacts(g.system.clock.Now())); l.Behind {
		out.Bottleneck, out.BottleneckText, out.BottleneckAction = l.Bottleneck, l.Reason, l.Action
	}
	return out
}

func replicationWord(s replicate.State) string {
	switch s {
	case replicate.Fenced:
		return "fenced"
	case replicate.Stopped:
		return "stopped"
	case replicate.Blocked:
		return "blocked"
	}
	return "on"
}

// describe returns what is known of a volume on this gateway.
func (s *System) describe(v *intercept.Volume) api.Volume { return s.describer()(v) }

// describer returns a function that describes volumes as they are now. What they have in common is asked for once.
func (s *System) describer() func(*intercept.Volume) api.Volume {
	var sent replicate.Status
	if s.gateway.shipper != nil {
		sent = s.gateway.shipper.Status()
	}
	states, addresses := s.gateway.group.Ledger().States, s.Addresses()
	return func(v *intercept.Volume) api.Volume {
		out := describeVolume(v)
		if state, ok := states[v.ID()]; ok {
			out.State = state.String()
		}
		if n, ok := sent.Encodings[v.ID()]; ok {
			out.Chunks, out.Scrambled = lab.Counts(&n), sent.Scrambled[v.ID()]
		}
		out.Attach = attachOf(addresses, v.Name(), v.ID().UUID)
		return out
	}
}

// describeVolume returns what the write path knows of a volume.
func describeVolume(v *intercept.Volume) api.Volume {
	st := v.Stats()
	out := api.Volume{
		Name: v.Name(), ID: v.ID().String(), Group: groupName, Size: v.Size(), BlockSize: v.BlockSize(), Writes: writesOf(v),
		Host: api.HostCounters{
			ReadOps: st.Reads.Ops, ReadBytes: st.Reads.Bytes, WriteOps: st.Writes.Ops, WrittenBytes: st.Writes.Bytes,
			ZeroOps: st.Zeroes.Ops + st.Trims.Ops, ZeroedBytes: st.Zeroes.Bytes + st.Trims.Bytes, FlushOps: st.Flushes,
		},
	}
	for i, n := range st.Tags {
		if n.Ops > 0 {
			class := classify.Class(i).String()
			out.Tags = append(out.Tags, api.TagCount{Tag: class, Class: class, Ops: n.Ops, Bytes: n.Bytes})
		}
	}
	out.Image, out.FirstSync, out.Latency = v.Image(), describeFirstSync(v), describeLatency(v)
	return out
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
