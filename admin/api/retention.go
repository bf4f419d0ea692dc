package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
)

// Retention says which unnamed recovery points of a group are kept: the newest ones, and the newest
// point in each of the most recent minutes, hours, days, weeks (from Monday), months and years that
// have points, in UTC. If all these counts are 0, everything is kept. Named and locked points, the
// head, and points that a standby disk holds or that are served are always kept.
type Retention struct {
	Last    uint32 `json:"keep_last" request:"optional" doc:"0 is stored as 1 if another part is not 0"`
	Hourly  uint32 `json:"keep_hourly" request:"optional"`
	Daily   uint32 `json:"keep_daily" request:"optional"`
	Weekly  uint32 `json:"keep_weekly" request:"optional"`
	Monthly uint32 `json:"keep_monthly" request:"optional"`
	Yearly  uint32 `json:"keep_yearly" request:"optional"`

	Minutely uint32 `json:"keep_minutely,omitempty"`

	JournalSeconds uint32 `json:"keep_journal_seconds,omitempty" doc:"for how long the nodes keep a journal, from which they can assemble any other point; at most 30 days"`
}

// Counts returns the rule without its journal.
func (r Retention) Counts() Retention {
	r.JournalSeconds = 0
	return r
}

// KeepsAll reports whether the rule deletes no point.
func (r Retention) KeepsAll() bool { return r.Counts() == Retention{} }

// KeepsLessThan reports whether some part of the rule is shorter than in another rule.
func (r Retention) KeepsLessThan(other Retention) bool {
	switch {
	case r.JournalSeconds < other.JournalSeconds:
		return true
	case r.KeepsAll() || other.KeepsAll():
		return !r.KeepsAll()
	}

	return r.Last < other.Last || r.Minutely < other.Minutely || r.Hourly < other.Hourly || r.Daily < other.Daily ||
		r.Weekly < other.Weekly || r.Monthly < other.Monthly || r.Yearly < other.Yearly
}

// Text lists what the rule keeps, for example "10 last, 7 daily, a journal of 24 hours".
func (r Retention) Text() string {
	var parts []string
	for _, x := range []struct {
		n    uint32
		what string
	}{{r.Last, "last"}, {r.Minutely, "minutely"}, {r.Hourly, "hourly"}, {r.Daily, "daily"}, {r.Weekly, "weekly"}, {r.Monthly, "monthly"}, {r.Yearly, "yearly"}} {
		if x.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", x.n, x.what))
		}
	}

	if len(parts) == 0 {
		parts = []string{"every point"}
	}
	if r.JournalSeconds > 0 {
		parts = append(parts, "a journal of "+journalText(time.Duration(r.JournalSeconds)*time.Second))
	}
	return strings.Join(parts, ", ")
}

// DeletedVolumeLifetime returns how long a group must have had no new point until the unnamed
// points that contain a deleted volume expire. That is the longest period of the rule, and at least
// a week. It is 0, for never, if the rule only counts points.
func (r Retention) DeletedVolumeLifetime() time.Duration {
	const day, most = 24 * 60, 100 * 366 * 24 * 60 // in minutes
	minutes := max(int64(r.Minutely), int64(r.Hourly)*60, int64(r.Daily)*day, int64(r.Weekly)*7*day, int64(r.Monthly)*31*day, int64(r.Yearly)*366*day)
	if minutes == 0 {
		return 0
	}
	return time.Duration(min(max(minutes, 7*day), most)) * time.Minute
}

// DeletedVolume is a deleted volume that recovery points of its group still contain.
type DeletedVolume struct {
	Name      string    `json:"name"`
	ID        string    `json:"id"`
	Size      int64     `json:"size" doc:"size of the volume in bytes; its points may use more or less space"`
	Deleted   time.Time `json:"deleted"`
	Points    int       `json:"points" doc:"recovery points that contain it, counted about once a minute"`
	Snapshots int       `json:"snapshots,omitempty" doc:"how many of those points have a name, and so do not expire with the others"`
	Expires   time.Time `json:"expires,omitzero" doc:"when the unnamed points are deleted, unless they are locked or in use, or the group gets new points before; absent: the retention rule only counts points"`
}

// Text says in one sentence what the provider still holds of the volume.
func (v DeletedVolume) Text() string {
	text := fmt.Sprintf("deleted volume %s (%s) is still in %s", v.Name, humanize.IBytes(uint64(v.Size)), english.Plural(v.Points, "recovery point", ""))
	if v.Snapshots > 0 {
		text += ", " + english.Plural(v.Snapshots, "is a snapshot", "are snapshots")
	}
	if !v.Expires.IsZero() && v.Points > v.Snapshots {
		text += "; unnamed points expire by the retention rule, or on " + v.Expires.Local().Format(time.DateOnly) + " if the group stays idle"
	}
	return text
}

// RetentionSet is the request to set a retention rule.
type RetentionSet struct {
	Retention Retention `json:"retention"`
	Default   bool      `json:"default,omitempty" doc:"ignore retention, and follow the cluster's default rule"`
	DryRun    bool      `json:"dry_run,omitempty" doc:"change nothing: only show what the rule would delete"`
}

// RetentionPlan is a group's retention rule, with the points that it would delete now.
type RetentionPlan struct {
	Group     string     `json:"group"`
	Retention Retention  `json:"retention"`
	Default   bool       `json:"default,omitempty" doc:"the rule is the cluster's default, and changes with it"`
	Drops     []Snapshot `json:"drops" doc:"points that the rule does not keep, oldest first; they are deleted within seconds once the rule is set"`
	Unlisted  int        `json:"unlisted,omitempty" doc:"further points that the rule does not keep"`
	Locked    uint32     `json:"locked_by_minimum,omitempty" doc:"for a new rule: the points that the minimum retention keeps, whatever the rule is"`

	JournalRemoved JournalPart `json:"journal_removed,omitzero" doc:"for a new rule: the part of the journal that it does not keep"`
	JournalLonger  bool        `json:"journal_kept_by_minimum,omitempty" doc:"for a new rule: its journal is longer than requested, because a gateway cannot shorten it within the minimum retention"`
}

// JournalNote says why the rule has a longer journal than requested, or returns "".
func (p RetentionPlan) JournalNote() string {
	if !p.JournalLonger {
		return ""
	}
	return "the journal keeps " + journalText(time.Duration(p.Retention.JournalSeconds)*time.Second) +
		", because a gateway cannot shorten it within the cluster's minimum retention; to shorten it, set the rule at a provider node"
}
