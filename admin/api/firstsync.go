package api

// FirstSync is the progress of the initial replication of a volume or a machine.
type FirstSync struct {
	TotalBytes     int64   `json:"total_bytes" doc:"content of the image when it was adopted, holes left out"`
	LeftBytes      int64   `json:"left_bytes"`
	BytesPerSecond float64 `json:"bytes_per_second" doc:"recent rate; 0 until it has been measured"`
	SecondsLeft    float64 `json:"seconds_left,omitempty" doc:"estimate in which empty space counts only with the time to read it; absent while nothing was measured"`
}
