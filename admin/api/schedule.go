package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// ScheduleSet says when a gateway creates snapshots of a group, and how long it keeps them.
type ScheduleSet struct {
	EverySeconds  int64    `json:"every_seconds,omitempty" doc:"whole minutes that divide a day; at first a day"`
	At            string   `json:"at,omitempty" doc:"the time of day of one of the snapshots, as HH:MM; at first 00:00"`
	Days          []string `json:"days,omitempty" doc:"the weekdays with snapshots, from mon to sun; empty: all"`
	Zone          string   `json:"zone,omitempty" doc:"IANA time zone; empty: the gateway's"`
	ExpireSeconds int64    `json:"expire_seconds" doc:"how long each snapshot is kept; the newest one stays beyond that"`
	Consistent    bool     `json:"consistent,omitempty" doc:"run the freeze and thaw hooks around each snapshot"`
}

// When says at which times the snapshots are created, for example "daily at 02:00".
func (s ScheduleSet) When() string {
	when := "daily at " + cmp.Or(s.At, "00:00")
	if every := durationText(s.EverySeconds); s.EverySeconds != 0 && every != "1d" {
		when = fmt.Sprintf("every %s from %s", every, cmp.Or(s.At, "00:00"))
	}
	if len(s.Days) > 0 {
		when = strings.Join(s.Days, ",") + " " + strings.TrimPrefix(when, "daily ")
	}
	return strings.TrimSpace(when + " " + s.Zone)
}

// ExpireText says how long each snapshot is kept, for example "14d".
func (s ScheduleSet) ExpireText() string { return durationText(s.ExpireSeconds) }

// durationText formats seconds in the largest unit that divides them.
func durationText(seconds int64) string {
	for i, unit := range []int64{24 * 3600, 3600, 60} {
		if seconds%unit == 0 {
			return fmt.Sprintf("%d%c", seconds/unit, "dhm"[i])
		}
	}
	return fmt.Sprintf("%ds", seconds)
}

// Schedule is a snapshot schedule of a group.
type Schedule struct {
	Group string `json:"group"`
	Name  string `json:"name" doc:"the snapshots are called NAME-DATE-TIME, in UTC"`
	ScheduleSet
	Next  time.Time `json:"next,omitzero" doc:"when the next snapshot is due; in the past while it is overdue"`
	Last  string    `json:"last,omitempty" doc:"name of the latest snapshot"`
	Error string    `json:"error,omitempty" doc:"why the latest attempt failed"`
}

// ScheduleFailure is a snapshot schedule whose latest attempt failed.
type ScheduleFailure struct {
	Name  string `json:"name"`
	Last  string `json:"last,omitempty" doc:"name of its latest snapshot"`
	Error string `json:"error"`
}

// ScheduleList lists the snapshot schedules of a group, by name.
type ScheduleList struct {
	Items []Schedule `json:"items"`
}
