package metrics

import "github.com/weirstor/weir/admin/api"

// The metrics of the bucket that holds the cluster's store packs, as one provider node uses it.
var (
	bucketBytesMetric   = counter("bucket_bytes_total", "Content that the provider node has written to the bucket, and read from it.", "direction")
	bucketErrorsMetric  = counter("bucket_errors_total", "Calls to the bucket that failed; most are tried again.", "call")
	bucketLatencyMetric = histogram("bucket_call_duration_seconds", "Time of calls to the bucket.", "call")
	bucketHitsMetric    = counter("bucket_cache_hits_total", "Reads of the bucket's content that the node's cache has answered.")
	bucketCacheMetric   = gauge("bucket_cache_bytes", "Size of the node's cache of the bucket.")
	bucketStoredMetric  = gauge("bucket_stored_bytes", "Store packs of the cluster in the bucket.")
	bucketObjectsMetric = gauge("bucket_objects", "Number of the cluster's store packs in the bucket.")
	bucketWaitingMetric = gauge("bucket_waiting_bytes", "Store packs of the node whose content is not in the bucket yet.")
	bucketUpMetric      = gauge("bucket_up", "1 while the node can use the bucket, else 0.")
)

func (s samples) bucket(b *api.Bucket) {
	if b == nil {
		return
	}

	s.counter(bucketBytesMetric, b.WrittenBytes, "written")
	s.counter(bucketBytesMetric, b.ReadBytes, "read")
	for _, c := range b.Calls {
		s.counter(bucketErrorsMetric, c.Errors, c.Kind)
		s.addHistogram(bucketLatencyMetric, c.Histogram, c.Seconds, c.Kind)
	}

	s.counter(bucketHitsMetric, b.CacheHits)
	s.gauge(bucketCacheMetric, float64(b.CacheBytes))
	s.gauge(bucketStoredMetric, float64(b.Bytes))
	s.gauge(bucketObjectsMetric, float64(b.Objects))
	s.gauge(bucketWaitingMetric, float64(b.WaitingBytes))

	up := 0.0
	if b.Error == "" {
		up = 1
	}

	s.gauge(bucketUpMetric, up)
}
