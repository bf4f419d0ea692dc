package group

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blocksync"
)

// Describe returns the status of a volume for the API.
func (g *Group) Describe(v *intercept.Volume) api.Volume { return g.describer()(v) }

// describer returns a function that describes volumes. It fetches the state that they share only
// once.
func (g *Group) describer() func(*intercept.Volume) api.Volume {
	var sent replicate.Status
	if g.Shipper != nil {
		sent = g.Shipper.Status()
	}

	states, addresses := g.Path.Ledger().States, g.Proc.Addresses()
	if g.Proc.OnAppliance() { // its name is rarely in the DNS
		addresses = targetname.ForHosts(addresses, "")
	}

	return func(v *intercept.Volume) api.Volume {
		out := g.describeVolume(v)
		out.Group, out.GroupID = g.Name, g.Path.ID().String()
		out.MovingTo, out.Configured = g.RegroupDestination(v.Name()), g.Shared.Configured(v.Name())

		if state, ok := states[v.ID()]; ok {
			out.State = state.String()
		}
		if n, ok := sent.Encodings[v.ID()]; ok {
			out.Chunks, out.Scrambled = lab.Counts(&n), g.scrambled.update(v.ID(), sent.Scrambled[v.ID()])
		}

		out.Disconnected = g.Shared.Access.Disconnected(v.ID().UUID)
		out.Attach = g.URIs(addresses, v)
		return out
	}
}

// URIs returns the URIs under which every host may attach a volume, even a stale one.
func (g *Group) URIs(at api.Addresses, v *intercept.Volume) api.Attach {
	id := v.ID().UUID
	return targetname.AttachGeneration(at, v.Name(), id, g.Shared.Access.Generation(id, v.Name()))
}

// Hosts lists the hosts that may have cached data of the group's volumes.
func (g *Group) Hosts() []api.AttachedHost { return g.Shared.Access.Hosts(g.VolumeIDs()...) }

// VolumeIDs returns the IDs by which the access table knows the group's volumes.
func (g *Group) VolumeIDs() (ids []ident.UUID) {
	for _, v := range g.Path.Volumes() {
		ids = append(ids, v.ID().UUID)
	}
	return ids
}

// Content returns the present content of a volume, or nil if there is no such volume. Its reads do
// not count as a host's.
func (g *Group) Content(volume string) blocksync.Reader {
	if v := VolumeIn(g.Path, volume); v != nil {
		return blocksync.Probed(inspected{v})
	}
	return nil
}

type inspected struct{ volume *intercept.Volume }

func (v inspected) ReadAt(p []byte, off int64) error { return v.volume.Inspect(p, off) }

// describeVolume returns what the write path knows of a volume.
func (g *Group) describeVolume(v *intercept.Volume) api.Volume {
	st := v.Stats()
	out := api.Volume{
		Name:      v.Name(),
		ID:        v.ID().String(),
		Size:      v.Size(),
		BlockSize: v.BlockSize(),
		Writes:    WritesOf(v),
		Host:      DescribeHost(st),
	}

	for i, n := range st.Tags {
		if n.Ops > 0 {
			class := classify.Class(i).String()
			out.Tags = append(out.Tags, api.TagCount{Tag: class, Class: class, Ops: n.Ops, Bytes: n.Bytes})
		}
	}

	out.Image, out.FirstSync, out.Latency = v.Image(), g.describeFirstSync(v), describeLatency(v)
	return out
}

// DescribeHost converts a volume's counters of host requests.
func DescribeHost(st intercept.Stats) api.HostCounters {
	return api.HostCounters{
		ReadOps:      st.Reads.Ops,
		ReadBytes:    st.Reads.Bytes,
		WriteOps:     st.Writes.Ops,
		WrittenBytes: st.Writes.Bytes,
		ZeroOps:      st.Zeroes.Ops + st.Trims.Ops,
		ZeroedBytes:  st.Zeroes.Bytes + st.Trims.Bytes,
		FlushOps:     st.Flushes,
	}
}

// WritesOf returns the API's name for a volume's write mode.
func WritesOf(v *intercept.Volume) string {
	if v.Cached() {
		return api.WritesCached
	}
	return api.WritesStable
}

// latencyBounds are the bounds of the buckets, in seconds.
var latencyBounds = func() (out []float64) {
	for i := range intercept.LatencyBuckets - 1 {
		out = append(out, intercept.LatencyBound(i).Seconds())
	}
	return out
}()

// describeLatency returns the latency of host requests to a volume, by operation.
func describeLatency(v *intercept.Volume) []api.Latency {
	out := make([]api.Latency, 0, intercept.NumOperations)
	for op := range intercept.NumOperations {
		all, last := v.Latency(op)
		out = append(out, api.Latency{
			Operation: op.String(),
			Ops:       all.Ops(),
			Seconds:   all.Sum.Seconds(),
			RecentOps: last.Ops(),
			P50:       last.Quantile(0.5).Seconds(),
			P99:       last.Quantile(0.99).Seconds(),
			Histogram: api.Histogram{Bounds: latencyBounds, Counts: all.Buckets[:]},
		})
	}

	return out
}
