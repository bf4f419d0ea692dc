package api

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize/english"
)

// JournalMax is the longest journal that a retention rule may keep.
const JournalMax = 30 * 24 * time.Hour

// JournalPoint is the recovery point that a time selects, if it is only in the journal. A node must
// assemble it before it can be used.
type JournalPoint struct {
	Time            time.Time `json:"time"`
	ChangedBytes    int64     `json:"changed_bytes" doc:"the changes that the node must replay"`
	EstimateSeconds float64   `json:"estimate_seconds" doc:"how long the assembly takes"`
	Nearest         Point     `json:"nearest_stored" doc:"the last stored point before it, or else the first one after it, with its time"`
	Unusable        string    `json:"unusable,omitempty" doc:"why it cannot be assembled at present, so that the time selects the stored point"`
}

// Usable reports whether there is a point that can be assembled. j may be nil.
func (j *JournalPoint) Usable() bool { return j != nil && j.Unusable == "" }

// Estimate returns how long the assembly takes, in whole seconds and at least one.
func (j JournalPoint) Estimate() time.Duration {
	return max(time.Duration(j.EstimateSeconds*float64(time.Second)).Round(time.Second), time.Second)
}

// Text states the cost of the assembly and names the nearest stored point, with the times in the
// given zone.
func (j JournalPoint) Text(zone *time.Location) string {
	text := func(t time.Time) string { return t.In(zone).Format(time.DateTime + " MST") }
	if j.Unusable != "" {
		return fmt.Sprintf("the journal has a point of %s, but it cannot be assembled at present: %s", text(j.Time), j.Unusable)
	}
	return fmt.Sprintf("the point of %s is assembled from the journal, which takes about %s; the nearest stored point is %d of %s",
		text(j.Time), j.Estimate(), j.Nearest.End, text(j.Nearest.Time))
}

// Coverage says whether the point that a time selects has all changes up to that time.
type Coverage struct {
	Asked time.Time `json:"asked" doc:"the requested time"`
	Point time.Time `json:"point" doc:"the time of the selected point, which may be in the journal"`
	State string    `json:"state" enum:"complete,missing,unknown" doc:"complete: nothing changed between the point and the requested time; missing: the point lacks changes from that period"`
	From  time.Time `json:"from,omitzero" doc:"the point has all changes before this time; absent if it is complete"`
	Next  time.Time `json:"next,omitzero" doc:"the time of the first point after the requested time; absent: there is none yet"`

	Clock *ClockAhead `json:"gateway_clock,omitempty" doc:"present if the gateway's clock was ahead of the cluster's; the point is not after the requested time by either"`
}

// ClockAhead says that a gateway's clock was ahead of the cluster's around the requested time.
// Weir cannot know which clock is right, so the time has selected a point that is early enough by both.
type ClockAhead struct {
	Seconds int64     `json:"ahead_seconds" doc:"at a later point that the time has not selected for this reason, or else at the selected one"`
	Point   time.Time `json:"point" doc:"the time of the selected point by the gateway's clock"`
}

// Selector returns the earliest time that selects the same point.
func (c *Coverage) Selector() time.Time {
	if c.Clock != nil {
		return c.Clock.Point
	}
	return c.Point
}

// OfFormerGroup returns what remains of c, which may be nil, for a volume that has left the group.
// That group does not know the volume's later writes, so only the note about the clocks counts.
func (c *Coverage) OfFormerGroup() *Coverage {
	if c == nil || c.Clock == nil {
		return nil
	}

	rest := *c
	rest.State = CoverageUnknown
	rest.From = c.Point
	return &rest
}

// The values of Coverage.State.
const (
	CoverageComplete = "complete"
	CoverageMissing  = "missing"
	CoverageUnknown  = "unknown"
)

// JournalStep is the activity of a group in one part of a period.
type JournalStep struct {
	Changed map[string]uint64 // bytes that hosts have changed, by class
	Covered bool              // each of its points is stored or can be assembled
}

// journalText describes the length of a journal in its largest whole unit.
func journalText(length time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case length > day && length%day == 0:
		return english.Plural(int(length/day), "day", "")
	case length%time.Hour == 0:
		return english.Plural(int(length/time.Hour), "hour", "")
	case length%time.Minute == 0:
		return english.Plural(int(length/time.Minute), "minute", "")
	}
	return english.Plural(int(length/time.Second), "second", "")
}
