package api

import "time"

// RevertRequest is the request to revert volumes to a recovery point. Without Volume, it applies to
// all volumes in the point.
type RevertRequest struct {
	Volume string    `query:"volume" doc:"the volume to revert"`
	Point  string    `query:"point" doc:"name or end sequence"`
	Time   time.Time `query:"time" doc:"RFC 3339; without point, or if there is no such point: the newest one that is not after it"`
	DryRun bool      `query:"dry_run" doc:"change nothing, and say what would be done"`
	Yes    bool      `query:"yes" doc:"confirm what the revert affects besides the named volumes: hosts that wait in mode sync, a former volume of the same name, unsent snapshots"`

	DiscardUnsent bool `query:"discard_unsent" doc:"do not keep the present state, and do not wait for the provider to receive anything; the volumes' unsent writes are lost"`
}

// Revert is the result of a revert or its dry run.
type Revert struct {
	To       Snapshot       `json:"to"`
	Before   string         `json:"before,omitempty" doc:"name of the point that keeps the state from before; absent in a dry run and with discard_unsent"`
	Volumes  []RevertVolume `json:"volumes"`
	Others   []string       `json:"others,omitempty" doc:"volumes of the group that stay as they are"`
	Disks    []Disk         `json:"disks,omitempty" doc:"the standby disks that have been updated"`
	Warnings []string       `json:"warnings,omitempty"`
	DryRun   bool           `json:"dry_run,omitempty"`

	Backlog     *RevertBacklog `json:"backlog,omitempty" doc:"the group's unsent writes before the revert"`
	Discarded   []string       `json:"discarded_snapshots,omitempty" doc:"with discard_unsent: snapshots that had not reached the provider, and never will"`
	Uncommitted bool           `json:"uncommitted,omitempty" doc:"the volumes are reverted and usable, but the provider and the standby disks do not have the revert yet"`
}

// RevertBacklog is what a group must send before a revert can keep the present state.
type RevertBacklog struct {
	Bytes    int64   `json:"bytes" doc:"bytes that hosts have written and the provider does not have"`
	Overflow bool    `json:"overflow,omitempty" doc:"the write log has overflowed, so there is more than bytes"`
	Seconds  float64 `json:"seconds,omitempty" doc:"to send them at the recent rate; absent if that is unknown"`
	Quota    Quota   `json:"quota"`
}

// RevertVolume is one volume of a revert.
type RevertVolume struct {
	Name    string `json:"name"`
	Bytes   int64  `json:"bytes" doc:"bytes that differ; in a dry run, measured at the newest point; for a deleted volume, its size"`
	Deleted bool   `json:"deleted,omitempty" doc:"it was deleted since the point, and is created again"`

	Namesake bool `json:"namesake,omitempty" doc:"the point holds another volume of the same name; the revert needs yes"`
}
