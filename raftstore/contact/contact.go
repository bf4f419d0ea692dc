package contact

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// SilentAfter is how long a gateway may go unheard by a cluster that listens.
const SilentAfter = 15 * time.Second

// State is what the cluster can say of a gateway.
type State string

const (
	Unknown State = "unknown" // not heard of late, but the cluster may have missed it
	Heard   State = "heard"   // within SilentAfter
	Stopped State = "stopped" // its last call said that it shuts down
	Silent  State = "silent"  // not heard for SilentAfter, although the cluster listened
	Moved   State = "moved"   // its group was cut over, failed over or handed over: nobody waits for it
	Revoked State = "revoked" // none of its certificates counts: nobody waits for it, and its group may be failed over
)

// Report is what a gateway says of itself when it calls.
type Report struct {
	Group   ident.UUID    `json:"group"`   // that Lag and Moved are of; zero: none is open
	Lag     time.Duration `json:"lag"`     // age of the oldest write that is not committed
	Moved   bool          `json:"moved"`   // the group was cut over
	Leaving bool          `json:"leaving"` // this is its last call before it shuts down

	More     []GroupReport `json:"more,omitempty"`     // its further groups that lag or were cut over
	Complete bool          `json:"complete,omitempty"` // its groups that are not named do neither
}

// GroupReport is what a Report says of one group.
type GroupReport struct {
	Group ident.UUID    `json:"group"`
	Lag   time.Duration `json:"lag"`
	Moved bool          `json:"moved"`
}

// Of returns what r, which may be nil, says of a group of its gateway, and whether it says anything.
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

// Call is the latest call of a gateway.
type Call struct {
	Gateway string        `json:"gateway"`
	Stamp   int64         `json:"stamp"` // tells calls of a gateway apart, and grows with them; 0: no call is known
	Age     time.Duration `json:"age"`
	Report  *Report       `json:"report,omitempty"` // immutable; nil: it said nothing
}

// Contact is the state of a gateway, and the call that it rests on.
type Contact struct {
	State State
	Call
}

// Gone reports whether the gateway is known not to run, or not to reach the cluster.
func (c Contact) Gone() bool { return c.State == Stopped || c.State == Silent }

// judge says what the latest call means to a cluster that would have heard any call of the time listened.
func judge(c Call, listened time.Duration) State {
	switch {
	case c.Report != nil && c.Report.Leaving:
		return Stopped
	case c.Stamp != 0 && c.Age < SilentAfter:
		return Heard
	case listened < SilentAfter:
		return Unknown
	}
	return Silent
}
