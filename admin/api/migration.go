package api

import (
	"time"

	"github.com/weirstor/weir/target/shell"
)

// Migration is the move of a group to its standby disks.
type Migration struct {
	ID       string          `json:"id"`
	Group    string          `json:"group"`
	Protect  string          `json:"protect,omitempty" doc:"while the machines at the destination are unprotected: the command that protects them, to be run at a gateway that can reach the disks"`
	Return   string          `json:"return,omitempty" doc:"with protect: the command that brings the machines back afterwards, to be run at a provider node"`
	State    string          `json:"state" enum:"following,cutover,fenced,done,aborted" doc:"fenced: the cutover is past its point of no return, but is not finished; repeat it"`
	Started  time.Time       `json:"started"`
	Ended    time.Time       `json:"ended,omitzero"`
	Disks    []MigrationDisk `json:"disks"`
	Closed   bool            `json:"closed,omitempty" doc:"it is done, and an operator has declared that Weir need not protect its machines"`
	Handover bool            `json:"handover,omitempty" doc:"to another gateway"`
	Clone    *MigrationClone `json:"clone,omitempty" doc:"the clone of an instant cutover"`
	Point    string          `json:"point,omitempty" doc:"the point that the disks held when they were released"`
	Steps    []MigrationStep `json:"steps" doc:"the steps of the latest cutover"`
	Downtime float64         `json:"downtime_seconds,omitempty" doc:"measured from the moment at which writes were paused"`
	Error    string          `json:"error,omitempty" doc:"the error that ended the latest cutover"`
	Waiting  MigrationLag    `json:"waiting" doc:"the backlog that a cutover would have to send first"`
	Sync     *MigrationPlan  `json:"sync,omitempty" doc:"progress and remaining work until the destination has caught up; absent once it has"`
	Cutover  *MigrationPlan  `json:"cutover,omitempty" doc:"how long a cutover now would pause writes, by step; absent until the destination has caught up. Draining and hooks are listed, but not included in the sum"`

	Hosts []AttachedHost `json:"hosts,omitempty" doc:"the hosts that have not detached the volumes at the source, or had not when the cutover paused writes; it does not move the data in their caches"`

	Elsewhere *Elsewhere `json:"elsewhere,omitempty" doc:"while the group is fenced by this migration's finished cutover: what protects its data"`
}

// Advice returns the steps that follow a finished cutover, or "" if there are none.
func (m Migration) Advice() string {
	if m.Elsewhere == nil {
		return ""
	}

	arrival := Arrival{Elsewhere: *m.Elsewhere}
	if arrival.StartsMachine() {
		arrival.Start = "weir migrate domain " + shell.Word(m.Group)
	}
	return ArrivalAdvice(arrival)
}

// Trial returns a volume of the group and the node that has its destination. Both are empty for a
// handover.
func (m Migration) Trial() (volume, node string) {
	switch {
	case len(m.Disks) > 0:
		return m.Disks[0].Volume, m.Disks[0].Node
	case m.Clone != nil && len(m.Clone.Volumes) > 0:
		return m.Clone.Volumes[0].Volume, m.Clone.Node
	}
	return "", ""
}

// MigrationPlan is the estimated duration of a phase, with its parts.
type MigrationPlan struct {
	Time  Estimate        `json:"time"`
	Parts []MigrationPart `json:"parts"`
}

// MigrationPart is one part of a MigrationPlan.
type MigrationPart struct {
	Part  string   `json:"part" enum:"sending,disks,commit,cluster,drain,quiesce,start" doc:"sending: the first sync of volumes; disks: writing the disks; commit: the last writes; cluster: comparing, fencing and detaching; drain: sending the backlog beforehand, while hosts keep writing and are throttled if necessary; quiesce, start: hooks"`
	Time  Estimate `json:"time"`
	Done  int64    `json:"done_bytes,omitempty"`
	Total int64    `json:"total_bytes,omitempty"`
}

// Text describes the part.
func (p MigrationPart) Text() string {
	switch p.Part {
	case "sending":
		return "sending the volumes"
	case "disks":
		return "writing the disks"
	case "commit":
		return "sending the last writes"
	case "cluster":
		return "comparing and fencing"
	case "drain":
		return "sending the backlog first"
	}

	return "hook " + p.Part
}

// MigrationStart is the request to start a migration.
type MigrationStart struct {
	Instant  bool              `json:"instant,omitempty" doc:"the destination starts on a clone immediately, and its disks are filled while it runs; otherwise it uses the standby disks"`
	Handover bool              `json:"handover,omitempty" doc:"another gateway takes the group over, and restores from its newest point; there are no disks"`
	Node     string            `json:"node,omitempty" doc:"provider node that serves the clone; one that answers when absent"`
	Places   map[string]string `json:"places,omitempty" doc:"by volume: absolute path, at the node, of a block device or of a file without content, that becomes the disk"`
}

// CutoverClonePrefix begins the name of the clone of every instant cutover.
const CutoverClonePrefix = "cutover-"

// MigrationClone is the destination of an instant cutover.
type MigrationClone struct {
	Name    string                 `json:"name"`
	Node    string                 `json:"node"`
	Filled  bool                   `json:"filled" doc:"the destination disks are complete, and can be used as plain disks"`
	Done    int64                  `json:"done_bytes"`
	Total   int64                  `json:"total_bytes"`
	Volumes []MigrationCloneVolume `json:"volumes"`
	Error   string                 `json:"error,omitempty"`
}

// MigrationCloneVolume is a volume of a MigrationClone.
type MigrationCloneVolume struct {
	Volume string `json:"volume"`
	Place  string `json:"place"`
	Attach Attach `json:"attach" doc:"once it is served"`
}

// MigrationDisk is a destination disk.
type MigrationDisk struct {
	ID     string `json:"id"`
	Volume string `json:"volume"`
	Kind   string `json:"kind"`
	Place  string `json:"place"`
	Node   string `json:"node"`
	State  string `json:"state,omitempty" enum:"new,checking,applying,clean,conflict,failed,detached,unknown"`
	Point  Point  `json:"point" doc:"the point that the disk holds"`
	Behind bool   `json:"behind"`
}

// MigrationStep is the result and duration of one step of a cutover.
type MigrationStep struct {
	Step    string    `json:"step" enum:"drain,quiesce,hold,commit,verify,serve,fence,promote,start,fill"`
	Began   time.Time `json:"began"`
	Seconds float64   `json:"seconds"`
	Done    bool      `json:"done"`
	Error   string    `json:"error,omitempty"`
}

// MigrationLag is how far the destination lags.
type MigrationLag struct {
	Seconds       float64 `json:"lag_seconds"`
	Bytes         int64   `json:"bytes" doc:"bytes in the write log that are not committed"`
	ExpectedBytes int64   `json:"expected_bytes,omitempty" doc:"estimate of the bytes that must be sent for them"`
}
