package api

// Latency is how long requests of hosts took, one kind of them, from when a frontend handed a request to the volume until it
// was answered there.
type Latency struct {
	Operation string  `json:"operation" enum:"read,write,flush"`
	Ops       uint64  `json:"ops" doc:"since the process started"`
	Seconds   float64 `json:"seconds" doc:"that these took together"`
	RecentOps uint64  `json:"recent_ops" doc:"in the last full interval of ten seconds"`
	P50       float64 `json:"p50_seconds" doc:"that half of the recent ones stayed below, estimated; 0 when there was none"`
	P99       float64 `json:"p99_seconds" doc:"that 99 of 100 recent ones stayed below, estimated; 0 when there was none"`

	Histogram Histogram `json:"-"`
}

// Histogram counts values by size since the process started. Nobody changes its slices.
type Histogram struct {
	Bounds []float64 // upper bounds of the buckets but the last, ascending
	Counts []uint64  // values in each bucket; one more than bounds
}
