package api

import (
	"fmt"
	"time"
)

// DefaultMinimumDays is the minimum retention that weir setup gives to a new cluster.
const DefaultMinimumDays = 7

// MinimumRetention is the time for which the cluster keeps recovery points of every group, whatever
// their gateways request.
type MinimumRetention struct {
	Days uint32 `json:"days" doc:"0: none"`
}

// Text describes the setting.
func (m MinimumRetention) Text() string {
	if m.Days == 0 {
		return "the cluster has no minimum retention, so an intruder on a source host can delete its unlocked recovery points"
	}
	return fmt.Sprintf("the cluster has a %d-day minimum retention, which no gateway can shorten", m.Days)
}

// Action says how to turn the setting on, or is empty if it is on.
func (m MinimumRetention) Action() string {
	if m.Days > 0 {
		return ""
	}
	return Step("to turn it on, run on a provider node", fmt.Sprintf("weir cluster retention %d", DefaultMinimumDays))
}

// MinimumRetentionSet is the request to change the minimum retention.
type MinimumRetentionSet struct {
	Days    uint32 `json:"days" doc:"0: none; at most 3650"`
	Shorten bool   `json:"shorten,omitempty" doc:"allow fewer days than now; only with the token in the data directory of a provider node"`
}

// RefusedDeletion is a gateway's attempt to delete recovery points that the minimum retention
// keeps.
type RefusedDeletion struct {
	Gateway string    `json:"gateway"`
	Action  string    `json:"action" doc:"what the gateway has tried, in words"`
	Time    time.Time `json:"time"`
}

// Text describes the attempt on the named group.
func (r RefusedDeletion) Text(group string) string {
	return fmt.Sprintf("group %s: gateway %s tried to %s at %s, and the minimum retention prevented it", group, r.Gateway, r.Action,
		TimeText(r.Time))
}
