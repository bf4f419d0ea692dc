package group

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
)

// latencyBounds are the bounds of the buckets, in seconds.
var latencyBounds = func() (out []float64) {
	for i := range intercept.LatencyBuckets - 1 {
		out = append(out, intercept.LatencyBound(i).Seconds())
	}
	return out
}()

// describeLatency says how long what hosts asked of a volume took.
func describeLatency(v *intercept.Volume) []api.Latency {
	out := make([]api.Latency, 0, intercept.NumOperations)
	for op := range intercept.NumOperations {
		all, last := v.Latency(op)
		out = append(out, api.Latency{
			Operation: op.String(), Ops: all.Ops(), Seconds: all.Sum.Seconds(),
			RecentOps: last.Ops(), P50: last.Quantile(0.5).Seconds(), P99: last.Quantile(0.99).Seconds(),
			Histogram: api.Histogram{Bounds: latencyBounds, Counts: all.Buckets[:]},
		})
	}
	return out
}
