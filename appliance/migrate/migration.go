package migrate

import "time"

// State is where a migration stands.
type State string

const (
	Following State = "following" // the destination follows; a cutover can begin
	Cutting   State = "cutover"   // a cutover runs, or was cut off
	Fenced    State = "fenced"    // beyond the point of no return, not all steps done
	Done      State = "done"
	Aborted   State = "aborted"
)

// Step is one part of a cutover.
type Step string

// The steps in their order.
const (
	Drain   Step = "drain"   // hosts are slowed down until little is left to bring over
	Quiesce Step = "quiesce" // hook on the source
	Hold    Step = "hold"    // writes wait
	Commit  Step = "commit"  // the last epoch is committed and on every disk
	Verify  Step = "verify"  // both sides agree on the state hash of the point
	Fence   Step = "fence"   // the source can not write any more
	Promote Step = "promote" // the disks follow no more
	Serve   Step = "serve"   // the point can be attached at the destination
	Start   Step = "start"   // hook that starts the destination
	Fill    Step = "fill"    // the rest arrives while the destination runs
)

var (
	steps = []Step{Drain, Quiesce, Hold, Commit, Verify, Fence, Promote, Start}
	// handoverSteps leave the group to another gateway.
	handoverSteps = []Step{Drain, Quiesce, Hold, Commit, Verify, Fence, Start}
	// instantSteps serve the destination once the source has been given up: hosts that know its address attach by themselves,
	// and what they wrote there would be lost if the source went on after all.
	instantSteps = []Step{Drain, Quiesce, Hold, Commit, Verify, Fence, Serve, Start, Fill}
)

// Record is what a step took.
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

// Clone is the destination of an instant cutover: the point of the cutover, served for writing by a node while its content
// arrives at its places.
type Clone struct {
	Name   string            `json:"name"`
	Node   string            `json:"node"`
	Places map[string]string `json:"places"`        // by volume
	NBD    map[string]string `json:"nbd,omitempty"` // URIs by volume, once it is served
	ISCSI  map[string]string `json:"iscsi,omitempty"`
}

// Migration is one move of a group, as it is kept on stable storage.
type Migration struct {
	ID       string    `json:"id"`
	State    State     `json:"state"`
	Started  time.Time `json:"started"`
	Ended    time.Time `json:"ended,omitzero"`
	Disks    []Disk    `json:"disks"`
	Clone    *Clone    `json:"clone,omitempty"`    // of an instant cutover, which has no disks
	Handover bool      `json:"handover,omitempty"` // another gateway goes on with the group, and there are no disks
	Point    string    `json:"point,omitempty"`    // that the disks were left at
	Steps    []Record  `json:"steps,omitempty"`    // of the latest cutover
	Downtime float64   `json:"downtime_seconds,omitempty"`
	Error    string    `json:"error,omitempty"` // that ended the latest cutover
}

// Active reports whether the migration can still go on.
func (m *Migration) Active() bool { return m != nil && m.State != Done && m.State != Aborted }

// steps are those of the migration's cutover.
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

// Took is how long a step took in the latest cutover; not known when it was not done.
func (m *Migration) Took(s Step) Span {
	for _, r := range m.Steps {
		if r.Step == s && r.Done {
			took := time.Duration(r.Seconds * float64(time.Second))
			return Span{true, took, took}
		}
	}
	return Span{}
}
