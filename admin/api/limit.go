package api

import "time"

// Limit is the limit of a group's link and the schedule that it comes from.
type Limit struct {
	Schedule      string    `json:"schedule" doc:"rules of time, days and rate; the first that fits applies"`
	Zone          string    `json:"zone" doc:"time zone of the schedule"`
	BitsPerSecond int64     `json:"bits_per_second" doc:"in force now; 0: none"`
	InForce       string    `json:"in_force" doc:"the same in words"`
	Until         time.Time `json:"until,omitzero" doc:"when another limit will be in force; absent: it stays"`
}

// LimitDefault as a schedule goes back to the configured one.
const LimitDefault = "default"

// LimitChange is another schedule for a group's link.
type LimitChange struct {
	Schedule string `json:"schedule" doc:"such as 08:00-18:00 mon-fri 20Mbit; else unlimited. default: what is configured"`
	Zone     string `json:"zone,omitempty" doc:"name of the time zone, such as Europe/Vienna; absent: the machine's"`
}
