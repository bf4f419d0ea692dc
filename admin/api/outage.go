package api

import "time"

// Outage reports that no node of the provider cluster is reachable, with the last known state.
// Standby disks and recovery points are unknown during an outage.
type Outage struct {
	LastSeen     time.Time `json:"last_seen,omitzero" doc:"the cluster's latest answer; absent: none since this process started"`
	Reason       string    `json:"reason,omitempty" doc:"why the latest attempt failed; absent during the first attempt"`
	Slow         bool      `json:"slow,omitempty" doc:"replication still reaches a node, so the cluster is only slow"`
	Incompatible bool      `json:"incompatible,omitempty" doc:"a node answers, but its release does not work with this one"`
	Revoked      bool      `json:"revoked,omitempty" doc:"the cluster has revoked this daemon's certificate"`
	Nodes        []string  `json:"nodes,omitempty" doc:"the members when it was last seen"`
	Points       uint64    `json:"points,omitempty" doc:"number of points of this gateway's group that the cluster had at that time"`
}

// DiskUnknown is the state of a standby disk for which the cluster gives no report. Its point is
// the last known one.
const DiskUnknown = "unknown"

// ReconnectAction is the advice for an unreachable provider cluster.
const ReconnectAction = "check the provider nodes and the link; replication resumes automatically when they are back"

// LeaderUnreachableAction is the advice for a gateway that can reach provider nodes, but not their
// leader.
var LeaderUnreachableAction = Step("check the route and the firewall between this gateway and that node; "+
	"to resume replication meanwhile, run on a provider node", "weir cluster transfer")

// Unreached reports whether the cluster has been tried and is unreachable. o may be nil.
func (o *Outage) Unreached() bool { return o != nil && o.Reason != "" && !o.Slow }

// Action returns the advice for the outage. o may be nil.
func (o *Outage) Action() string {
	if o != nil && o.Incompatible {
		return "upgrade the older daemon to the release that the message names; replication then resumes automatically"
	}
	return ReconnectAction
}

// Text says since when the cluster has been unreachable, and why.
func (o *Outage) Text() string {
	switch {
	case o.Reason == "":
		return "the provider cluster has not answered yet"
	case o.Slow:
		return "the provider cluster does not answer in time"
	case o.LastSeen.IsZero():
		return "no provider has been reachable since the start (" + o.Reason + ")"
	}
	return "no provider has been reachable since " + TimeText(o.LastSeen) + " (" + o.Reason + ")"
}

// ExposureText says which writes of a group at a gateway have no second copy.
func (g Group) ExposureText() string {
	if g.LagSeconds <= 0 {
		return "no writes are waiting yet"
	}
	return "the writes of the last " + Age(max(g.LagSeconds, 1)) + " are on this gateway only"
}
