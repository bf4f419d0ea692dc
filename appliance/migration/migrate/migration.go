package migrate

import (
	"maps"
	"slices"
	"time"
)

// State is the state of a migration.
type State string

const (
	Following State = "following" // the destination is being replicated to; a cutover can begin
	Cutting   State = "cutover"   // a cutover is running, or was interrupted
	Fenced    State = "fenced"    // past the point of no return, with steps remaining
	Done      State = "done"
	Aborted   State = "aborted"
)

// Step is one part of a cutover.
type Step string

// The steps in their order.
const (
	Drain   Step = "drain"   // hosts are throttled until the backlog is small
	Quiesce Step = "quiesce" // a hook stops the source's applications
	Hold    Step = "hold"    // writes wait
	Commit  Step = "commit"  // the last epoch is committed and on every disk
	Verify  Step = "verify"  // both sides agree on the state hash of the point
	Fence   Step = "fence"   // the source cannot write any more
	Promote Step = "promote" // the disks are detached
	Serve   Step = "serve"   // the point can be attached at the destination
	Start   Step = "start"   // hook that starts the destination
	Fill    Step = "fill"    // the remaining data is copied while the destination runs
)

var (
	steps = []Step{Drain, Quiesce, Hold, Commit, Verify, Fence, Promote, Start}
	// handoverSteps leave the group to another gateway.
	handoverSteps = []Step{Drain, Quiesce, Hold, Commit, Verify, Fence, Start}
	// instantSteps serve the destination only after the source is fenced. Hosts that know its
	// address attach automatically, and their writes would be lost if the cutover were rolled back.
	instantSteps = []Step{Drain, Quiesce, Hold, Commit, Verify, Fence, Serve, Start, Fill}
)

// Record is the duration and result of one step.
type Record struct {
	Step    Step      `json:"step"`
	Began   time.Time `json:"began"`
	Seconds float64   `json:"seconds"`
	Done    bool      `json:"done"`
	Error   string    `json:"error,omitempty"`
}

// Disk is a destination of the migration.
type Disk struct {
	ID     string `json:"id"`
	Volume string `json:"volume"`
	Kind   string `json:"kind"`
	Place  string `json:"place"`
	Node   string `json:"node"`
}

// Clone is the destination of an instant cutover. A node serves the cutover's point as a writable
// clone while it copies the data to the destination paths.
type Clone struct {
	Name   string            `json:"name"`
	Node   string            `json:"node"`
	Places map[string]string `json:"places"`        // by volume
	NBD    map[string]string `json:"nbd,omitempty"` // URIs by volume, once it is served
	ISCSI  map[string]string `json:"iscsi,omitempty"`
}

// Migration is the stored state of one migration.
type Migration struct {
	ID       string    `json:"id"`
	State    State     `json:"state"`
	Started  time.Time `json:"started"`
	Ended    time.Time `json:"ended,omitzero"`
	Closed   bool      `json:"closed,omitempty"` // it is done, and its machines need no protection
	Disks    []Disk    `json:"disks"`
	Clone    *Clone    `json:"clone,omitempty"`    // set for an instant cutover, which has no disks
	Handover bool      `json:"handover,omitempty"` // the destination is another gateway, and there are no disks
	Point    string    `json:"point,omitempty"`    // the point of the cutover
	Steps    []Record  `json:"steps,omitempty"`    // of the latest cutover
	Downtime float64   `json:"downtime_seconds,omitempty"`
	Error    string    `json:"error,omitempty"` // the error that ended the latest cutover
}

// Active reports whether the migration is neither done nor aborted.
func (m *Migration) Active() bool { return m != nil && m.State != Done && m.State != Aborted }

// DropVolumes removes the destinations of the volumes for which deleted returns true. It does not
// modify the slice and the map that it replaces.
func (m *Migration) DropVolumes(deleted func(volume string) bool) {
	m.Disks = slices.DeleteFunc(slices.Clone(m.Disks), func(d Disk) bool { return deleted(d.Volume) })
	if m.Clone != nil {
		m.Clone.Places = maps.Clone(m.Clone.Places)
		maps.DeleteFunc(m.Clone.Places, func(volume, _ string) bool { return deleted(volume) })
	}
}

// steps returns the steps of the migration's cutover.
func (m *Migration) steps() []Step {
	switch {
	case m.Clone != nil:
		return instantSteps
	case m.Handover:
		return handoverSteps
	}
	return steps
}

// finished reports whether a step of the cutover was done.
func (m *Migration) finished(s Step) bool {
	for _, r := range m.Steps {
		if r.Step == s && r.Done {
			return true
		}
	}
	return false
}

// StepDuration returns how long a step took in the latest cutover. The result is unknown if the
// step did not finish.
func (m *Migration) StepDuration(s Step) Span {
	for _, r := range m.Steps {
		if r.Step == s && r.Done {
			took := time.Duration(r.Seconds * float64(time.Second))
			return Span{true, took, took}
		}
	}
	return Span{}
}
