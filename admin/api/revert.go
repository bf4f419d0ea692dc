package api

import "time"

// RevertRequest is the request to revert volumes to a recovery point. Without Volume, it applies to all volumes in the point.
type RevertRequest struct {
	Volume string    `query:"volume" doc:"the volume to revert"`
	Point  string    `query:"point" doc:"name or end sequence"`
	Time   time.Time `query:"time" doc:"RFC 3339; without point, or if there is no such point: the newest one that is not after it"`
	DryRun bool      `query:"dry_run" doc:"change nothing, and say what would be done"`
	Yes    bool      `query:"yes" doc:"in mode sync, although hosts of other volumes wait meanwhile"`
}

// Revert is the result of a revert or its dry run.
type Revert struct {
	To       Snapshot       `json:"to"`
	Before   string         `json:"before,omitempty" doc:"name of the point that keeps the state from before; absent in a dry run"`
	Volumes  []RevertVolume `json:"volumes"`
	Others   []string       `json:"others,omitempty" doc:"volumes of the group that stay as they are"`
	Disks    []Disk         `json:"disks,omitempty" doc:"standby disks that have followed"`
	Warnings []string       `json:"warnings,omitempty"`
	DryRun   bool           `json:"dry_run,omitempty"`
}

// RevertVolume is one volume of a revert.
type RevertVolume struct {
	Name    string `json:"name"`
	Bytes   int64  `json:"bytes" doc:"that differ; in a dry run, as of the newest point, and of a deleted volume its size"`
	Deleted bool   `json:"deleted,omitempty" doc:"it was deleted since the point, and is made anew"`
}
