package metrics

import (
	"bytes"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/weirstor/weir/admin/api"
)

// Handler serves a scrape with the status from read and the Go runtime's process metrics.
func Handler(read func() api.Status) http.Handler {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	var memory expositionCache
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		format := expfmt.NewFormat(expfmt.TypeTextPlain)
		w.Header().Set("Content-Type", string(format))
		e := memory.take()
		defer memory.put(e)

		expose(e, read())
		if e.writeTo(w, allMetrics) != nil {
			return // the client has disconnected
		}

		families, _ := r.Gather() // on an error, serve the partial result
		enc := expfmt.NewEncoder(w, format)
		for _, f := range families {
			if enc.Encode(f) != nil {
				return
			}
		}
	})
}

// Text returns the samples of one status, as a scrape has them.
func Text(st api.Status) []byte {
	var b bytes.Buffer
	e := newExposition()
	expose(e, st)
	_ = e.writeTo(&b, allMetrics) // writing to memory cannot fail
	return b.Bytes()
}

// The metrics, in the order of the write path. Dashboards and alert rules depend on the names and
// labels, so they must not change.
var (
	infoMetric     = gauge("info", "Always 1; version and role are labels.", "version", "role")
	healthMetric   = gauge("health", "1 for the present state, 0 for the others.", "state")
	sizeMetric     = gauge("volume_size_bytes", "Size of a volume.", "volume")
	readMetric     = counter("host_read_bytes_total", "Bytes that hosts read.", "volume")
	writtenMetric  = counter("host_written_bytes_total", "Bytes that hosts wrote.", "volume")
	zeroedMetric   = counter("host_zeroed_bytes_total", "Bytes that hosts zeroed or trimmed.", "volume")
	opsMetric      = counter("host_operations_total", "Requests of hosts.", "volume", "operation")
	tagMetric      = counter("tagged_writes_total", "Writes by in-path tag.", "volume", "tag")
	chunksMetric   = counter("chunks_total", "Packaged changes.", "volume", "classification")
	bytesMetric    = counter("chunk_bytes_total", "Content of packaged changes.", "volume", "classification", "encoding")
	sealedMetric   = counter("epochs_sealed_total", "Epochs sealed.", "group")
	pendingMetric  = gauge("pending_epochs", "Epochs sealed and not committed.", "group")
	pendingBMetric = gauge("pending_bytes", "Bytes in epochs sealed and not committed.", "group")
	logUsedMetric  = gauge("log_used_bytes", "Write log in use.", "group")
	logMaxMetric   = gauge("log_budget_bytes", "Write log budget.", "group")
	wireMetric     = counter("wire_bytes_total", "The group's bytes on the connections to the provider, before TLS.", "group", "direction")
	savedMetric    = gauge("saved_bytes", "Committed data, without discards and zeroing, minus bytes sent.", "group")
	pointMetric    = gauge("point_committed", "Last sequence of the newest committed point.", "group")
	lagMetric      = gauge("lag_seconds", "Age of the oldest write that is not committed. At a provider it is what the gateway reports, and NaN while it does not.", "group")
	behindMetric   = gauge("disk_behind", "1 while there is a committed point that a disk does not show yet.", "volume", "node", "place")
	diskMetric     = gauge("disk_clean", "1 while a disk shows exactly one point.", "volume", "node", "place")
	dirtyMetric    = gauge("dirtying_bytes_per_second", "Recent rate of the hosts' writes, in bytes.", "group")
	drainMetric    = gauge("draining_bytes_per_second", "Recent rate at which the hosts' writes were committed, in bytes.", "group")
	overMetric     = gauge("overflow", "1 while epochs are moved to the base before they are committed.", "group")
	noSpaceMetric  = gauge("disk_full", "1 while the gateway's disk has no space for what hosts write.", "group")
	firstMetric    = gauge("first_sync_left_bytes", "Content of an adopted image that the provider does not have yet.", "volume")
	nodeMetric     = gauge("node_reachable", "1 while a provider node is reachable.", "node")
)

// Metrics for the health of the system.
var (
	stageMetric     = counter("stage_seconds_total", "Time of replication by stage; a wait for the provider is counted when it ends.", "group", "stage")
	cpuMetric       = counter("packaging_cpu_seconds_total", "Processor time of packaging.", "group")
	objectiveMetric = gauge("lag_objective_seconds", "Recovery point objective, where one is set.", "group")
	replMetric      = gauge("replication", "1 for the present state of replication (on, off, blocked, fenced, stopped; moved: cut over as planned), 0 for the others.", "group", "state")
	scrambledMetric = counter("scrambled_bytes_total",
		"Content that could be compressed and was overwritten by content that cannot, as estimated.", "volume")
	alertMetric = gauge("alert_firing", "1 while an alert fires.", "rule", "subject", "level")
	startMetric = gauge("start_time_seconds", "When the process started, since 1970.")
)

// allMetrics lists the metrics in the order of a scrape.
var allMetrics = []*metric{
	infoMetric, healthMetric, sizeMetric, readMetric, writtenMetric, zeroedMetric, opsMetric, latencyMetric, tagMetric, chunksMetric,
	bytesMetric, sealedMetric, pendingMetric, pendingBMetric, logUsedMetric, logMaxMetric, wireMetric, savedMetric, pointMetric,
	lagMetric, behindMetric, diskMetric, firstMetric, nodeMetric, dirtyMetric, drainMetric, overMetric, noSpaceMetric,
	stageMetric, cpuMetric, objectiveMetric, replMetric, scrambledMetric, alertMetric, startMetric,
	storeBytesMetric, storePacksMetric, storeBlockMetric, storeWroteMetric, spaceSizeMetric, spaceFreeMetric, spaceGrowthMetric,
	bucketBytesMetric, bucketErrorsMetric, bucketLatencyMetric, bucketHitsMetric, bucketCacheMetric, bucketStoredMetric, bucketObjectsMetric,
	bucketWaitingMetric, bucketUpMetric, storedMetric, quotaMetric,
	journalOldestMetric, journalBytesMetric, journalShortenedMetric,
	providerMetric, silentMetric, unheardMetric, pointAgeMetric, standingMetric, atRiskMetric, lackingMetric, oneComputerMetric, weightMetric, memberMetric,
	linkRateMetric, linkRoundTripMetric, linkLossMetric,
	machineStateMetric, machineAgeMetric, machineLeftMetric,
	planReadyMetric, drillFailedMetric, drillDurationMetric, drillOverdueMetric, drillPassedMetric,
	pairStateMetric, pairPrimaryMetric, pairTakeoverMetric, pairWitnessMetric, pairGenerationMetric, pairRoundTripMetric, pairResyncMetric,
	pairCopiedMetric, pairDiskSizeMetric, pairDiskFreeMetric, pairProblemMetric,
	groupNameMetric, volumeNameMetric,
}

// expose adds the samples of one status to e.
func expose(e *exposition, st api.Status) {
	out := samples{e}
	out.gauge(infoMetric, 1, st.Version, string(st.Role))
	for _, state := range []string{api.HealthOK, api.HealthStarting, api.HealthDegraded, api.HealthFailed, api.HealthStopping} {
		out.gauge(healthMetric, boolValue(st.Health.State == state), state)
	}

	if st.Role == api.RoleProvider {
		out.provider(st.Glances(), st.Volumes)
	} else {
		out.source(st.Glances(), st.Volumes)
	}

	for _, g := range st.Groups {
		out.contact(g)
	}

	for _, d := range st.Disks {
		out.gauge(behindMetric, unlessUnknown(boolValue(d.Behind), d.State == api.DiskUnknown), d.Volume, d.Node, d.Place)
		out.gauge(diskMetric, unlessUnknown(boolValue(d.State == "clean"), d.State == api.DiskUnknown), d.Volume, d.Node, d.Place)
	}

	for _, a := range st.Alerts {
		out.gauge(alertMetric, 1, a.Rule, a.Subject, a.Level)
	}

	out.gauge(startMetric, float64(st.Started.UnixMilli())/1000)
	out.store(st.Store)
	out.space(st.Space)
	out.outage(&st)
	out.link(st.Link)
	out.plans(&st)
	out.pair(st.Pair)

	if st.Cluster != nil {
		for _, n := range st.Cluster.Nodes {
			out.gauge(nodeMetric, boolValue(n.Reachable), n.Name)
		}
	}
}

// samples maps the fields of a status to metrics.
type samples struct{ *exposition }

func (s samples) gauge(m *metric, v float64, labels ...string) { s.add(m, v, labels...) }

func (s samples) counter(m *metric, v uint64, labels ...string) { s.add(m, float64(v), labels...) }

// source adds a gateway's metrics for its groups and volumes.
func (s samples) source(groups []api.Glance, volumes []api.Volume) {
	for _, v := range volumes {
		name := v.Name
		if api.UnqualifiedName(v.Group) != v.Group { // another machine may have a volume of this name
			v.Name = v.Group + "/" + name
		}
		s.gauge(volumeNameMetric, 1, v.Name, name)
		s.volume(v)
		s.hosts(v)
	}

	for _, g := range groups {
		s.gauge(groupNameMetric, 1, g.Name, g.Name)
		s.group(g)
		s.replication(g.Group)
	}
}

// hosts adds the metrics of a volume that only its gateway has.
func (s samples) hosts(v api.Volume) {
	if v.FirstSync != nil {
		s.gauge(firstMetric, float64(v.FirstSync.LeftBytes), v.Name)
	}

	s.counter(scrambledMetric, v.Scrambled, v.Name)
	s.counter(readMetric, v.Host.ReadBytes, v.Name)
	s.counter(writtenMetric, v.Host.WrittenBytes, v.Name)
	s.counter(zeroedMetric, v.Host.ZeroedBytes, v.Name)
	s.counter(opsMetric, v.Host.ReadOps, v.Name, "read")
	s.counter(opsMetric, v.Host.WriteOps, v.Name, "write")
	s.counter(opsMetric, v.Host.ZeroOps, v.Name, "zero")
	s.counter(opsMetric, v.Host.FlushOps, v.Name, "flush")
	s.latency(v)

	for _, t := range v.Tags {
		s.counter(tagMetric, t.Ops, v.Name, t.Tag)
	}
}

func (s samples) volume(v api.Volume) {
	s.gauge(memberMetric, 1, v.Name, v.Group)
	s.gauge(sizeMetric, float64(v.Size), v.Name)

	for i, c := range v.Chunks {
		s.counter(bytesMetric, c.Bytes, v.Name, c.Class, c.Encoding)
		same := func(x api.ChunkCount) bool { return x.Class == c.Class }
		if slices.ContainsFunc(v.Chunks[:i], same) {
			continue // counted with the first of its class
		}

		n := uint64(0)
		for _, x := range v.Chunks[i:] {
			if same(x) {
				n += x.Chunks
			}
		}

		s.counter(chunksMetric, n, v.Name, c.Class)
	}
}

func (s samples) group(g api.Glance) {
	s.standing(g.Name, g.Standing)
	s.recovery(g.Name, g.Recovery)
	s.machine(g.Protection)
	s.gauge(pointMetric, float64(g.Committed.End), g.Name)
	s.gauge(lagMetric, unlessUnknown(g.LagSeconds, g.LagUnknown), g.Name)
	s.quota(g.Name, g.Quota)
	s.journal(g.Name, g.Kept)
}

// replication adds the metrics of a group that only its gateway has.
func (s samples) replication(g api.Group) {
	s.gauge(weightMetric, float64(g.Weight), g.Name)
	s.counter(sealedMetric, g.Sealed, g.Name)
	s.gauge(pendingMetric, float64(g.Pending.Epochs), g.Name)
	s.gauge(pendingBMetric, float64(g.Pending.Bytes), g.Name)
	s.gauge(logUsedMetric, float64(g.Log.UsedBytes), g.Name)
	s.gauge(logMaxMetric, float64(g.Log.BudgetBytes), g.Name)
	s.counter(wireMetric, g.Wire.SentBytes, g.Name, "sent")
	s.counter(wireMetric, g.Wire.ReceivedBytes, g.Name, "received")
	s.gauge(savedMetric, float64(g.Wire.SavedBytes), g.Name)
	s.gauge(dirtyMetric, g.Rates.DirtyingBytes, g.Name)
	s.gauge(drainMetric, g.Rates.DrainingBytes, g.Name)
	s.gauge(overMetric, boolValue(g.Rates.Overflow), g.Name)
	s.gauge(noSpaceMetric, boolValue(g.Log.NoSpace != ""), g.Name)

	for _, t := range g.Stages {
		s.add(stageMetric, t.Seconds, g.Name, t.Stage)
	}

	s.add(cpuMetric, g.PackagingCPU, g.Name)
	now := g.Replication
	if g.Moved { // the fence is intended, so it must not trigger alert rules
		now = "moved"
	}

	for _, state := range []string{"on", "off", "blocked", "fenced", "stopped", "moved"} {
		s.gauge(replMetric, boolValue(now == state), g.Name, state)
	}

	if g.ObjectiveSeconds > 0 {
		s.gauge(objectiveMetric, g.ObjectiveSeconds, g.Name)
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
