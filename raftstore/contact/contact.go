package contact

import (
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// UnreachableAfter is how long a listening cluster may go without a call from a gateway before the
// gateway counts as Unreachable.
const UnreachableAfter = 15 * time.Second

// State is the cluster's view of whether a gateway is online.
type State string

const (
	Unknown     State = "unknown" // no recent call, but the cluster may have missed one
	Online      State = "heard"   // online: it called within UnreachableAfter
	Stopped     State = "stopped" // its last call announced a shutdown
	Unreachable State = "silent"  // unreachable: no call for UnreachableAfter, although the cluster was listening
	Moved       State = "moved"   // its group was cut over, failed over or handed over, so no calls are expected
	Revoked     State = "revoked" // none of its certificates is accepted, so no calls are expected and its group may be failed over
)

// Report is the status that a gateway sends with a call.
type Report struct {
	Group   ident.UUID    `json:"group"`   // the group that Lag and Moved describe; zero if none is open
	Lag     time.Duration `json:"lag"`     // age of the oldest write that is not committed
	Moved   bool          `json:"moved"`   // the group was cut over
	Leaving bool          `json:"leaving"` // this is its last call before it shuts down

	More     []GroupReport `json:"more,omitempty"`     // the gateway's other groups that lag or were cut over
	Complete bool          `json:"complete,omitempty"` // unlisted groups have no lag and were not cut over

	Policies []Policy `json:"policies,omitempty"` // the gateway's default, and the groups that differ from it

	ClockAheadSeconds int64 `json:"-"` // how far its clock is ahead of the leader's; not stored
}

// Policy is the protection that a gateway expects for a group. The cluster only stores and relays
// it.
type Policy struct {
	Group    ident.UUID    `json:"group"` // zero for the gateway's default
	LagLimit time.Duration `json:"lag_limit"`
	Standby  string        `json:"standby,omitempty"`
	Exempt   []ident.UUID  `json:"exempt,omitempty"`  // volumes that need no standby disk
	Retired  bool          `json:"retired,omitempty"` // the gateway no longer has the group

	Migrating bool `json:"migrating,omitempty"` // a migration has started, and has not passed its point of no return
}

// PolicyOf returns the policy for one of the gateway's groups, and whether r has one. r may be nil.
func (r *Report) PolicyOf(group ident.UUID) (p Policy, found bool) {
	if r == nil {
		return p, false
	}

	for _, x := range r.Policies {
		if x.Group == group {
			return x, true
		}
		if x.Group.IsZero() {
			p, found = x, true
		}
	}

	return p, found
}

// GroupReport is the part of a Report that describes one group.
type GroupReport struct {
	Group ident.UUID    `json:"group"`
	Lag   time.Duration `json:"lag"`
	Moved bool          `json:"moved"`
}

// Of returns the status of one of the gateway's groups, and whether r covers that group. r may be
// nil.
func (r *Report) Of(group ident.UUID) (GroupReport, bool) {
	if r == nil {
		return GroupReport{}, false
	}
	if r.Group == group {
		return GroupReport{group, r.Lag, r.Moved}, true
	}

	for _, g := range r.More {
		if g.Group == group {
			return g, true
		}
	}

	return GroupReport{Group: group}, r.Complete
}

// resumed returns a copy of r in which the gateway is running and group is not cut over.
func (r *Report) resumed(group ident.UUID) *Report {
	out := *r
	out.Leaving = false
	if out.Group == group {
		out.Moved = false
	}

	out.More = slices.Clone(r.More)
	for i := range out.More {
		if out.More[i].Group == group {
			out.More[i].Moved = false
		}
	}
	return &out
}

// Call is the latest call of a gateway.
type Call struct {
	Gateway string        `json:"gateway"`
	Stamp   int64         `json:"stamp"` // identifies the call and increases with each one; 0 if no call is known
	Age     time.Duration `json:"age"`
	Report  *Report       `json:"report,omitempty"` // immutable; nil if the call had no report
}

// Contact is the state of a gateway, with the call from which it was derived.
type Contact struct {
	State State
	Call
}

// IsDown reports whether the gateway is known to be stopped or unable to reach the cluster.
func (c Contact) IsDown() bool { return c.State == Stopped || c.State == Unreachable }

// stateOf derives a gateway's state from its latest call. listened is how long the cluster would
// have noticed any call.
func stateOf(c Call, listened time.Duration) State {
	switch {
	case c.Report != nil && c.Report.Leaving:
		return Stopped
	case c.Stamp != 0 && c.Age < UnreachableAfter:
		return Online
	case listened < UnreachableAfter:
		return Unknown
	}
	return Unreachable
}
