package api

import "time"

// Clone is a recovery point that is served to hosts, read-only or writable.
type Clone struct {
	ID        string        `json:"id"`
	Name      string        `json:"name"`
	Group     string        `json:"group"`
	GroupID   string        `json:"group_id,omitempty"`
	Point     Point         `json:"point"`
	PointName string        `json:"point_name,omitempty" doc:"name that the point had when the clone was made"`
	ReadOnly  bool          `json:"read_only"`
	Created   time.Time     `json:"created,omitzero"`
	OwnBytes  int64         `json:"own_bytes" doc:"how much of the volumes the clone has itself: what was written to it, and what was filled"`
	Filled    bool          `json:"filled" doc:"the clone holds all of its data, and no longer needs its point"`
	Volumes   []CloneVolume `json:"volumes"`
	Error     string        `json:"error,omitempty" doc:"why the clone is not served"`

	LostRanges VolumeRanges `json:"lost_ranges,omitempty" doc:"the first 1024 ranges of each volume for which the fill has found no good copy; reads of them fail"`
}

// CloneVolume is a volume of a clone.
type CloneVolume struct {
	Volume    string `json:"volume"`
	Export    string `json:"export" doc:"name at the NBD server; VOLUME@CLONE"`
	Size      int64  `json:"size"`
	BlockSize int    `json:"block_size"`
	OwnBytes  int64  `json:"own_bytes"`
	Place     string `json:"place,omitempty" doc:"disk or file that takes the content; absent: a file in the data directory"`
	Attach    Attach `json:"attach"`
}

// CloneCreate is the request to serve a recovery point.
type CloneCreate struct {
	Group    string            `json:"group"`
	Point    string            `json:"point" doc:"name or end sequence"`
	Name     string            `json:"name,omitempty" doc:"name of the clone; clone-1, clone-2, … when absent"`
	Volumes  []string          `json:"volumes,omitempty" doc:"volumes to serve; all of the point when absent"`
	Writable bool              `json:"writable,omitempty"`
	Places   map[string]string `json:"places,omitempty" doc:"by volume: absolute path of a block device, or of a file that is not there yet, that takes the content instead of the data directory"`
}

// CloneList is the response of listClones.
type CloneList struct {
	Items []Clone `json:"items"`
}
