package api

import (
	"strings"
	"time"
)

// Link is the network between a gateway and the provider.
type Link struct {
	Limit *Limit `json:"limit,omitempty" doc:"bandwidth limit of the whole gateway; absent: none is set"`
}

// Limit returns the bandwidth limit of the whole gateway, or nil.
func (s Status) Limit() *Limit {
	if s.Link == nil {
		return nil
	}
	return s.Link.Limit
}

// Limit is the bandwidth limit of a gateway or a group, and the schedule that sets it.
type Limit struct {
	Schedule      string    `json:"schedule" doc:"rules of time, days and rate; the first that fits applies"`
	Zone          string    `json:"zone" doc:"time zone of the schedule"`
	BitsPerSecond int64     `json:"bits_per_second" doc:"in force now; 0: none"`
	InForce       string    `json:"in_force" doc:"the current limit in words"`
	Until         time.Time `json:"until,omitzero" doc:"when another limit will be in force; absent: it stays"`
	Shared        bool      `json:"shared,omitempty" doc:"of a group: it has no limit of its own, and this is the gateway's"`
}

// LimitDefault, given as a schedule, restores the configured schedule.
const LimitDefault = "default"

// LimitChange sets a new bandwidth schedule for a gateway or a group.
type LimitChange struct {
	Schedule string `json:"schedule" doc:"such as 08:00-18:00 mon-fri 20Mbit; else unlimited. default: what is configured"`
	Zone     string `json:"zone,omitempty" doc:"name of the time zone, such as Europe/Vienna; empty: the machine's"`
}

// Setting returns the change that sets the limit as it is. l may be nil.
func (l *Limit) Setting() LimitChange {
	switch {
	case l == nil:
		return LimitChange{Schedule: LimitDefault}
	case strings.Contains(l.Zone, " "): // the machine's own zone is described in words
		return LimitChange{Schedule: l.Schedule}
	}
	return LimitChange{Schedule: l.Schedule, Zone: l.Zone}
}
