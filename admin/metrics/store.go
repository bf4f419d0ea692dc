package metrics

import "github.com/weirstor/weir/admin/api"

// The metrics of a provider node's data directory.
var (
	storeBytesMetric = gauge("store_bytes", "Files of the provider node: wire packs, the log of small ones, store packs.", "kind")
	storePacksMetric = gauge("store_packs", "Packs of the provider node.", "kind")
	storeBlockMetric = gauge("store_content_bytes", "Content in store packs before compression: live, or waiting to be freed.", "state")
	storeWroteMetric = counter("store_written_bytes_total",
		"Bytes of store packs, written for new points or again to free space; their sum over the first is write amplification.", "why")
)

func (s samples) store(u *api.Store) {
	if u == nil {
		return
	}

	s.gauge(storeBytesMetric, float64(u.WirePackBytes), "wire")
	s.gauge(storeBytesMetric, float64(u.LandingBytes), "landing")
	s.gauge(storeBytesMetric, float64(u.StorePackBytes), "store")
	s.gauge(storePacksMetric, float64(u.WirePacks), "wire")
	s.gauge(storePacksMetric, float64(u.StorePacks), "store")
	s.gauge(storeBlockMetric, float64(u.LiveBytes), "live")
	s.gauge(storeBlockMetric, float64(u.DeadBytes), "dead")
	s.counter(storeWroteMetric, u.WrittenBytes, "point")
	s.counter(storeWroteMetric, u.RewrittenBytes, "compaction")
	s.bucket(u.Bucket)
}
