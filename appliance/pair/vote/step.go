package vote

import "time"

const (
	// TickInterval is the time between two calls of Machine.Tick.
	TickInterval = 5 * time.Second
	// Lease is how long a paired primary may answer reads after it has sent a heartbeat that the
	// secondary answered.
	Lease = time.Second

	takeoverDelay = Lease + Lease/2 // outlasts the lease, and lets the primary vote first if only the link has failed
	startDelay    = 3 * time.Second // lets a machine that starts meet its partner, which may have a newer copy
)

// Step is the work that follows from an event. The caller does it in the order of the fields, and
// finishes before the next event.
type Step struct {
	Save    *Record // must be durable before anything else happens; if it cannot be, the process exits
	Actions []Action
	Send    *Status // for the current link; may be lost
	// Ask is a vote to cast in the background, which replaces any earlier one. The caller reports
	// the outcome with Voted or Unanswered.
	Ask *Ballot
	// AskAfter is the earliest time for Ask. It counts from the last heartbeat that arrived while
	// the pair was in sync, or from the start of the process if there was none.
	AskAfter time.Duration

	Resync uint64 // for StartResync: the argument for Machine.Resynced
	Full   bool   // for StartResync: the dirty map does not describe the partner's copy, so all content must be compared
}

// Action is an order to the caller.
type Action string

// The actions of a Step.
const (
	// StartGateway begins to start the gateway, with an empty dirty map, and to take the service
	// address. Syncs do not wait for the partner. The caller reports the outcome with Opened or
	// Failed.
	StartGateway Action = "start gateway"
	// GoAlone detaches the mirror, cancels a resync, and releases the syncs that wait for the
	// partner. Nothing else may release them.
	GoAlone Action = "go alone"
	// StartResync attaches the mirror on the current link, and copies the differences.
	StartResync Action = "start resync"
	// ServeMirror accepts the mirror's data connections on the current link.
	ServeMirror Action = "serve mirror"
	// StopMirror closes the data connections, and waits until no file operation is in progress.
	StopMirror Action = "stop mirror"
	// Exit ends the process at once. Hosts must see a broken connection, and no error.
	Exit Action = "exit"
	// Dissolve ends the pair. A Single machine continues as an ordinary gateway. A Retired one must
	// never start a gateway from its copy.
	Dissolve Action = "dissolve"
)
