package api

import "time"

// VolumeTraffic says what each class of change has cost during the last day. It includes the time
// before a restart of the gateway.
type VolumeTraffic struct {
	Since   time.Time      `json:"since" doc:"the start of the period: a full hour, between 24 and 25 hours ago"`
	Classes []ClassTraffic `json:"classes"`
}

// ClassTraffic sums the packaged changes of one class.
type ClassTraffic struct {
	Class   string `json:"class" enum:"ZeroBlock,MetadataOnly,SmallData,MediumData,LargeData"`
	Changed uint64 `json:"changed_bytes" doc:"bytes of the volume"`
	Sent    uint64 `json:"sent_bytes" doc:"bytes in packs"`
}

// GatewayTraffic describes the last day of all volumes of a gateway. It includes the time before a
// restart.
type GatewayTraffic struct {
	VolumeTraffic
	Minutes []TrafficMinute `json:"minutes" doc:"the last 24 hours, oldest first; a minute is absent if the gateway was not running, or has not saved it before a crash"`
}

// TrafficMinute sums the activity of all groups in one minute.
type TrafficMinute struct {
	Start      time.Time `json:"start"`
	Seconds    float64   `json:"seconds" doc:"the time over which the bytes were counted"`
	Written    uint64    `json:"written_bytes,omitempty" doc:"by hosts and protectors"`
	Sent       uint64    `json:"sent_bytes,omitempty" doc:"on the link"`
	LagSeconds float64   `json:"lag_seconds,omitempty" doc:"the highest lag of any group, sampled at least every ten seconds"`
	Started    bool      `json:"started,omitempty" doc:"the gateway was started in this minute"`
}
