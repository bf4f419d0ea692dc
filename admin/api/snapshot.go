package api

import "time"

// Snapshot is a retained recovery point, with or without a name.
type Snapshot struct {
	Group     string           `json:"group"`
	Name      string           `json:"name,omitempty" doc:"empty for a point that only the retention rule keeps"`
	Point     Point            `json:"point"`
	Number    uint64           `json:"number" doc:"for display: counts the points of the group"`
	Time      time.Time        `json:"time,omitzero"`
	KeptBy    string           `json:"kept_by" doc:"name, rule or head" enum:"name,rule,head"`
	Verified  bool             `json:"verified" doc:"the provider that answered has compared its bytes with the state hash"`
	PackBytes uint64           `json:"pack_bytes" doc:"bytes of the packs that made the point"`
	Volumes   []SnapshotVolume `json:"volumes"`
	Lost      bool             `json:"lost,omitempty" doc:"no provider node could store the point, so it cannot be read"`
	Stalled   bool             `json:"stalled,omitempty" doc:"no provider node can store the point at present, usually for lack of space; it cannot be read until one does"`
	Damaged   bool             `json:"damaged,omitempty" doc:"a scrub found blocks of the point that it could not repair; the others can be read"`
	Suspect   bool             `json:"suspect,omitempty" doc:"the point may differ from the protected machine"`

	LockedUntil time.Time `json:"locked_until,omitzero" doc:"approximate time until which the point cannot be deleted; absent: it is not locked"`
	GroupID     string    `json:"group_id,omitempty"`
	Expires     time.Time `json:"expires,omitzero" doc:"when the gateway deletes the snapshot; absent if it never does, and at a provider node"`

	Journal  *JournalPoint `json:"journal,omitempty" doc:"for a point that was chosen by a time: the point that the time selects in the journal, which was not assembled"`
	Coverage *Coverage     `json:"coverage,omitempty" doc:"for a point that was chosen by a time: whether it has all changes up to that time"`
}

// SnapshotVolume is a volume within a point.
type SnapshotVolume struct {
	Name   string       `json:"name"`
	ID     string       `json:"id"`
	Size   int64        `json:"size"`
	State  string       `json:"state_hash"`
	Chunks []ChunkCount `json:"chunks,omitempty" doc:"the changes to the volume in the point's epoch; left out in lists"`

	Keyed bool `json:"keyed,omitempty" doc:"only a daemon can compute state_hash; see with_state of readPoint"`

	Earlier bool `json:"earlier,omitempty" doc:"set by weir snapshot list: another volume has this name now"`
}

// SnapshotCreate is the request to snapshot the current state of a group.
type SnapshotCreate struct {
	Name          string `json:"name" doc:"1 to 64 characters of a-z, 0-9, dot, dash, underscore; begins with a letter"`
	Consistent    bool   `json:"consistent,omitempty" doc:"pause the applications on the source with the gateway's hooks freeze and thaw"`
	ExpireSeconds int64  `json:"expire_seconds,omitempty" doc:"the gateway deletes the snapshot after this time; absent: never"`
}

// SnapshotName is the request to name an existing recovery point.
type SnapshotName struct {
	Name          string `json:"name" doc:"same rules as for a new snapshot; empty: remove the point's name"`
	ExpireSeconds int64  `json:"expire_seconds,omitempty" doc:"the gateway deletes the snapshot after this time; absent: never"`
	KeepExpiry    bool   `json:"keep_expiry,omitempty" doc:"ignore expire_seconds, and leave the snapshot's expiry as it is"`
}

// PointRanges lists ranges of a volume at a recovery point, in address order. The bytes between
// them are zero.
type PointRanges struct {
	Items []Range `json:"items"`
	Next  int64   `json:"next" doc:"where the description ends: ask again from here on unless it is the end of the range"`
}
