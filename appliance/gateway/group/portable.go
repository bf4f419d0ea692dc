package group

import (
	"cmp"
	"time"

	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
)

// Portable holds the parts of a Record that accompany a machine to its next gateway.
type Portable struct {
	Schedules []Schedule      `json:"schedules,omitempty"`
	Expiries  []Expiry        `json:"expiries,omitempty"`
	Limit     *settings.Limit `json:"limit,omitempty"`
	Objective *time.Duration  `json:"objective,omitempty"`
	Weight    int             `json:"weight,omitempty"`
	Standby   disks.Policy    `json:"standby,omitzero"`
}

// Portable returns the settings of f, with which they share their slices.
func (f Record) Portable() Portable {
	return Portable{
		Schedules: f.Schedules,
		Expiries:  f.Expiries,
		Limit:     f.Limit,
		Objective: f.Objective,
		Weight:    f.Weight,
		Standby:   f.Standby,
	}
}

// Record returns a new record with these settings. It leaves out those with which this gateway
// could not open the group.
func (p Portable) Record() Record {
	f := Record{Schedules: p.Schedules, Expiries: p.Expiries, Standby: p.Standby}
	f.Objective = p.Objective
	if settings.CheckWeight(p.Weight) == nil {
		f.Weight = p.Weight
	}
	if _, err := cmp.Or(p.Limit, new(settings.Limit)).Parse(); err == nil {
		f.Limit = p.Limit
	}
	return f
}
