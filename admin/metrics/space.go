package metrics

import "github.com/weirstor/weir/admin/api"

// The metrics of the file systems to which the daemon writes.
var (
	spaceSizeMetric   = gauge("filesystem_size_bytes", "Size of a file system to which the daemon writes.", "path")
	spaceFreeMetric   = gauge("filesystem_free_bytes", "Free space of a file system to which the daemon writes.", "path")
	spaceGrowthMetric = gauge("filesystem_growth_bytes_per_second", "Growth of the used space over up to two hours; the free space divided by it is the time until the file system is full.", "path")
)

func (s samples) space(all []api.Space) {
	for _, u := range all {
		s.gauge(spaceSizeMetric, float64(u.SizeBytes), u.Path)
		s.gauge(spaceFreeMetric, float64(u.FreeBytes), u.Path)
		s.gauge(spaceGrowthMetric, u.GrowthBytes, u.Path)
	}
}
