package api

import (
	"fmt"
	"time"
)

// Kept says how far back a group's recovery points reach, and how they are locked.
type Kept struct {
	Oldest       time.Time `json:"oldest,omitzero" doc:"time of the oldest point without a name; absent: there is no point yet"`
	LockDays     uint32    `json:"lock_days" doc:"0: the group has no lock"`
	LockedPoints uint32    `json:"locked_points"`
	GrowthBytes  int64     `json:"growth_bytes,omitempty" doc:"for a locked group: daily growth of its stored data, estimated from the last day"`
	Note         string    `json:"note,omitempty" doc:"how an upgrade has changed the retention rule, or which change it recommends"`

	JournalSince time.Time `json:"journal_since,omitzero" doc:"time of the oldest point in the journal; absent: there is none"`
	JournalBytes int64     `json:"journal_bytes,omitempty" doc:"size of the journal at the node that has the most, with the points that only the journal keeps"`

	JournalLoss JournalLoss `json:"journal_loss,omitzero" doc:"the latest early removal, while the journal is shorter than its rule"`

	MinimumDays uint32          `json:"minimum_days,omitempty" doc:"the cluster's minimum retention, which also locks points"`
	Refused     RefusedDeletion `json:"refused_deletion,omitzero" doc:"the latest one of the last 24 hours"`
}

// LockText describes the lock.
func (k Kept) LockText() string {
	if k.LockDays == 0 && k.MinimumDays > 0 {
		return fmt.Sprintf("the cluster's %d-day minimum retention (locked points: %d)", k.MinimumDays, k.LockedPoints)
	}
	switch k.LockDays {
	case 0:
		return "no lock"
	case 1:
		return fmt.Sprintf("a lock of 1 day (locked points: %d)", k.LockedPoints)
	}
	return fmt.Sprintf("a lock of %d days (locked points: %d)", k.LockDays, k.LockedPoints)
}

// Lock is the retention lock of a group. Once an hour the cluster locks the group's newest recovery
// point for two days, and once a day it locks one for Days. No action at the gateway can delete a
// locked point.
type Lock struct {
	Group      string    `json:"group"`
	Days       uint32    `json:"days" doc:"0: no lock"`
	Points     uint32    `json:"locked_points"`
	QuotaBytes int64     `json:"quota_bytes"`
	Room       *LockRoom `json:"room,omitempty" doc:"in the answer to a request with days"`
	Refusal    string    `json:"refusal,omitempty" doc:"in a dry run: why the lock would be refused"`
	Text       string    `json:"text" doc:"all of it in words, some lines"`
}

// LockRoom is the space that a lock needs on each node that stores the group.
type LockRoom struct {
	HeldBytes    int64  `json:"held_bytes"`
	ContentBytes int64  `json:"content_bytes" doc:"uncompressed size of the volumes' content, all of which malware could overwrite"`
	DailyBytes   *int64 `json:"daily_bytes,omitempty" doc:"space that one day of points uses; absent until points reach back an hour"`
	LeastBytes   int64  `json:"least_bytes" doc:"the smallest quota that is accepted"`
	AdvisedBytes int64  `json:"advised_bytes" doc:"a quota with space for all days too"`
	MostBytes    *int64 `json:"most_bytes,omitempty" doc:"the largest quota that fits on the disks; absent with a bucket"`
}

// LockSet is the request to set a lock.
type LockSet struct {
	Days       uint32 `json:"days" doc:"0: no lock; at most 3650"`
	QuotaBytes int64  `json:"quota_bytes,omitempty" doc:"absent: the quota stays"`
	Shorten    bool   `json:"shorten,omitempty" doc:"allow fewer days than now; only with the token in the data directory of a provider node"`
	DryRun     bool   `json:"dry_run,omitempty" doc:"change nothing: only show the space that the lock needs"`
}
