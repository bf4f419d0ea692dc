package api

// Latency is the duration of one kind of host request, from when a frontend passes it to the volume
// until the volume completes it.
type Latency struct {
	Operation string  `json:"operation" enum:"read,write,flush"`
	Ops       uint64  `json:"ops" doc:"since the process started"`
	Seconds   float64 `json:"seconds" doc:"total duration of these requests"`
	RecentOps uint64  `json:"recent_ops" doc:"in the last full interval of ten seconds"`
	P50       float64 `json:"p50_seconds" doc:"estimated median latency of recent requests; 0 if there were none"`
	P99       float64 `json:"p99_seconds" doc:"estimated 99th percentile of the latency of recent requests; 0 if there were none"`

	Histogram Histogram `json:"-"`
}

// Histogram counts values by size since the process started. Its slices must not be modified.
type Histogram struct {
	Bounds []float64 // ascending upper bounds of all buckets except the last
	Counts []uint64  // the count of each bucket; one entry more than Bounds
}
