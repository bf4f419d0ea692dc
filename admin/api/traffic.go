package api

import "time"

// VolumeTraffic says what each class of change has cost during the last day. It includes the time before a restart of the gateway.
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
