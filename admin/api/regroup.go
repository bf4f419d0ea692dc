package api

// VolumeMove is the request to move a volume to another group.
type VolumeMove struct {
	Group     string `json:"group" doc:"name or UUID of a group of the same gateway"`
	CopyImage bool   `json:"copy_image,omitempty" doc:"for an adopted image: its content goes to the data directory, and the image gets no later writes"`
}

// VolumeMoved is the result of a volume move.
type VolumeMoved struct {
	Volume   Volume   `json:"volume"`
	From     string   `json:"from,omitempty" doc:"the group that has its earlier points; absent when it was in the group already"`
	Copied   int64    `json:"copied_bytes" doc:"on the gateway's disk"`
	Held     float64  `json:"held_seconds" doc:"the longest that its writes waited"`
	Disks    []Disk   `json:"disks,omitempty" doc:"the standby disks that have been updated"`
	Warnings []string `json:"warnings,omitempty"`
}
