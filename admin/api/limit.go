package api

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Link is the network between a gateway and the provider.
type Link struct {
	Limit *Limit `json:"limit,omitempty" doc:"bandwidth limit of the whole gateway; absent: none is set"`
	Local bool   `json:"local,omitempty" doc:"the node runs on the gateway's computer, so the gateway's limit does not apply"`

	RoundTripSeconds float64 `json:"round_trip_seconds" doc:"including the time in queues; 0: there is no connection"`
	Loss             float64 `json:"loss" doc:"fraction of the bytes sent in the last minute that had to be sent again"`
	SentRate         float64 `json:"sent_bytes_per_second" doc:"of the last five seconds"`
	ReceivedRate     float64 `json:"received_bytes_per_second" doc:"of the last five seconds"`
}

// Text describes what the link does at present.
func (l Link) Text() string {
	switch {
	case l.RoundTripSeconds == 0:
		return "not connected"
	case l.Local:
		return "the node runs on this computer, so the gateway's limit does not apply"
	}
	return fmt.Sprintf("sending %s, receiving %s, round trip %.0f ms, loss %.1f %%",
		bitRate(l.SentRate), bitRate(l.ReceivedRate), math.Ceil(1000*l.RoundTripSeconds), 100*l.Loss)
}

// bitRate formats a rate in the unit in which links are sold and limited.
func bitRate(bytesPerSecond float64) string {
	if bits := 8 * bytesPerSecond; bits >= 1e6 {
		return fmt.Sprintf("%.1f Mbit/s", bits/1e6)
	}
	return fmt.Sprintf("%.0f kbit/s", 8*bytesPerSecond/1e3)
}

// Notable reports whether a status should show the link: it has a limit, or is connected to another
// computer. l may be nil.
func (l *Link) Notable() bool {
	if l == nil {
		return false
	}
	remote := l.RoundTripSeconds > 0 && !l.Local
	return remote || l.Limit != nil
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
