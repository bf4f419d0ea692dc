package web

import (
	"context"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
	"github.com/weirstor/weir/admin/forecast"
)

const (
	sampleEvery = time.Second
	sampleKept  = 300              // five minutes
	mixEvery    = 10 * time.Second // interval of the class samples
	mixKept     = 360              // an hour
	rateOver    = 5 * time.Second  // the period over which a displayed rate is averaged
)

// history records the recent activity of volumes and groups. It samples their counters once a
// second, even if nobody has a page open.
type history struct {
	mu struct {
		sync.Mutex
		volumes map[string]*volumeHistory
		groups  map[string]*ring[wireSample]
		nodes   map[string]forecast.Trend // disk usage of each node of the cluster
	}
}

// sample is a volume's activity during one second, as rates.
type sample struct {
	At                  time.Time
	Read, Written       float32 // bytes
	ReadOps, WriteOps   float32
	ReadWait, WriteWait float32 // mean milliseconds; 0 when there was no operation
}

// mix is a volume's replicated bytes during one interval, by class in the order of classes.All.
type mix struct {
	At    time.Time
	Bytes [len(classes.All)]float32
}

// wireSample is a sample of a group's counter of sent bytes.
type wireSample struct {
	At         time.Time
	Sent, Host uint64
}

type volumeHistory struct {
	last    api.Volume
	lastAt  time.Time
	samples ring[sample]
	mixes   ring[mix]
	mixAt   time.Time
	mixLast [len(classes.All)]uint64
}

// ring keeps the latest values.
type ring[T any] struct {
	kept  int
	items []T // the oldest value is at index from
	from  int
}

func (r *ring[T]) add(v T) {
	if len(r.items) < r.kept {
		r.items = append(r.items, v)
		return
	}
	r.items[r.from] = v
	r.from = (r.from + 1) % r.kept
}

// each calls f for the values, oldest first.
func (r *ring[T]) each(f func(T)) {
	for i := range r.items {
		f(r.items[(r.from+i)%len(r.items)])
	}
}

func newHistory() *history {
	h := &history{}
	h.mu.volumes = map[string]*volumeHistory{}
	h.mu.groups = map[string]*ring[wireSample]{}
	h.mu.nodes = map[string]forecast.Trend{}
	return h
}

// run samples until ctx is done.
func (h *history) run(ctx context.Context, read func() api.Status) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			h.record(read())
		}
	}
}

// record records the samples of one status.
func (h *history) record(st api.Status) {
	h.mu.Lock()
	defer h.mu.Unlock()

	there := make(map[string]bool, len(st.Volumes)+len(st.Groups))
	for _, v := range st.Volumes {
		there[v.ID] = true
		h.recordVolumeLocked(v, st.Now)
	}

	for _, g := range st.Groups {
		there[g.ID] = true
		r := h.mu.groups[g.ID]
		if r == nil {
			r = &ring[wireSample]{kept: sampleKept}
			h.mu.groups[g.ID] = r
		}
		r.add(wireSample{st.Now, g.Wire.SentBytes, g.Wire.HostBytes})
	}

	h.recordStoresLocked(st)
	for id := range h.mu.volumes {
		if !there[id] {
			delete(h.mu.volumes, id)
		}
	}

	for id := range h.mu.groups {
		if !there[id] {
			delete(h.mu.groups, id)
		}
	}
}

func (h *history) recordVolumeLocked(v api.Volume, now time.Time) {
	x := h.mu.volumes[v.ID]
	if x == nil {
		x = &volumeHistory{
			samples: ring[sample]{kept: sampleKept},
			mixes:   ring[mix]{kept: mixKept},
			mixAt:   now,
			mixLast: classBytes(v.Chunks),
		}
		h.mu.volumes[v.ID] = x
	}

	if sec := float32(now.Sub(x.lastAt).Seconds()); !x.lastAt.IsZero() && sec > 0 {
		s := sampleOf(x.last.Host, v.Host, now, sec)
		s.ReadWait, s.WriteWait = waitOf(x.last, v, "read"), waitOf(x.last, v, "write")
		x.samples.add(s)
	}

	x.last, x.lastAt = v, now
	if now.Sub(x.mixAt) < mixEvery {
		return
	}

	m, sum := mix{At: now}, classBytes(v.Chunks)
	for i := range sum {
		m.Bytes[i] = float32(counterIncrease(x.mixLast[i], sum[i]))
	}

	x.mixes.add(m)
	x.mixAt, x.mixLast = now, sum
}

func sampleOf(was, is api.HostCounters, now time.Time, sec float32) sample {
	return sample{
		At:       now,
		Read:     float32(counterIncrease(was.ReadBytes, is.ReadBytes)) / sec,
		Written:  float32(counterIncrease(was.WrittenBytes, is.WrittenBytes)) / sec,
		ReadOps:  float32(counterIncrease(was.ReadOps, is.ReadOps)) / sec,
		WriteOps: float32(counterIncrease(was.WriteOps, is.WriteOps)) / sec,
	}
}

// waitOf returns the mean latency of one kind of operation between two states of a volume, in
// milliseconds.
func waitOf(was, is api.Volume, operation string) float32 {
	then, now := latencyOf(was, operation), latencyOf(is, operation)
	if now.Ops < then.Ops {
		then = api.Latency{} // the counters were reset
	}
	if now.Ops == then.Ops {
		return 0
	}
	return float32(max(now.Seconds-then.Seconds, 0) * 1000 / float64(now.Ops-then.Ops))
}

// latencyOf returns the latency of one kind of operation.
func latencyOf(v api.Volume, operation string) api.Latency {
	for _, l := range v.Latency {
		if l.Operation == operation {
			return l
		}
	}
	return api.Latency{}
}

// counterIncrease returns the increase of a counter. After a reset, the increase is the counter's
// value.
func counterIncrease(was, is uint64) uint64 {
	if is < was {
		return is
	}
	return is - was
}

// samples returns a volume's samples after the given time.
func (h *history) samples(volume string, after time.Time) []sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []sample
	if x := h.mu.volumes[volume]; x != nil {
		x.samples.each(func(s sample) {
			if s.At.After(after) {
				out = append(out, s)
			}
		})
	}
	return out
}

// mixes returns a volume's class samples after the given time.
func (h *history) mixes(volume string, after time.Time) []mix {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []mix
	if x := h.mu.volumes[volume]; x != nil {
		x.mixes.each(func(m mix) {
			if m.At.After(after) {
				out = append(out, m)
			}
		})
	}
	return out
}

// linkRate returns a group's recent send rate in bytes per second.
func (h *history) linkRate(group string) float64 {
	h.mu.Lock()
	defer h.mu.Unlock()

	r := h.mu.groups[group]
	if r == nil || len(r.items) == 0 {
		return 0
	}

	var first, last wireSample
	r.each(func(s wireSample) { last = s })

	r.each(func(s wireSample) {
		if first.At.IsZero() && last.At.Sub(s.At) <= rateOver {
			first = s
		}
	})

	if sec := last.At.Sub(first.At).Seconds(); sec > 0 {
		return float64(counterIncrease(first.Sent, last.Sent)) / sec
	}
	return 0
}

// volumeRate returns a volume's recent average activity.
func (h *history) volumeRate(volume string, now time.Time) (mean sample) {
	n := float32(0)
	for _, s := range h.samples(volume, now.Add(-rateOver)) {
		mean.Read += s.Read
		mean.Written += s.Written
		mean.ReadOps += s.ReadOps
		mean.WriteOps += s.WriteOps
		mean.ReadWait += s.ReadWait
		mean.WriteWait += s.WriteWait
		n++
	}

	if n > 0 {
		mean = sample{now, mean.Read / n, mean.Written / n, mean.ReadOps / n, mean.WriteOps / n, mean.ReadWait / n, mean.WriteWait / n}
	}
	return mean
}
