package failback

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// patience is how long machines stay off for a failback that makes no progress.
const patience = 10 * time.Minute

// Record is one failback in the document that docs/dev/formats/failback.md specifies. Its times are
// those of the nodes.
type Record struct {
	ID string `json:"id"`
	api.FailbackScope
	Node     string     `json:"node"`
	Hold     bool       `json:"hold,omitempty"`
	Machines []*Machine `json:"machines"`
	Left     []*Machine `json:"left,omitempty"`    // the machines without which the downtime began
	Partial  bool       `json:"partial,omitempty"` // it was begun for a selection

	Started  time.Time `json:"started"`
	Stopping time.Time `json:"stopping,omitzero"` // from then on, machines may be off
	Advanced time.Time `json:"advanced,omitzero"` // when a task of the downtime last reported more Steps
	Switched time.Time `json:"switched,omitzero"`
	Ended    time.Time `json:"ended,omitzero"`
	Canceled string    `json:"canceled,omitempty"` // the reason
}

// Machine is the state of one machine in a Record.
type Machine struct {
	Facts
	Step  int     `json:"step"`                    // machines start in ascending order of their steps
	Delay float64 `json:"delay_seconds,omitempty"` // between its start and that of the next step

	Optional bool      `json:"optional,omitempty"` // later steps do not depend on it
	Failing  time.Time `json:"failing,omitzero"`   // since when a task before the downtime has been failing
	Blocked  string    `json:"blocked,omitempty"`  // why the other machines do not wait for it

	Replaces string    `json:"replaces,omitempty"` // its earlier home, if the request has named another one
	Retreat  time.Time `json:"retreat,omitzero"`   // when its failback was canceled after the switch
	Lost     bool      `json:"lost,omitempty"`     // its home gateway takes it back without the gateway that served it

	Done     map[Task]time.Time `json:"done,omitempty"`
	Activity map[Role]Activity  `json:"activity,omitempty"`
}

// Facts are the inputs of a machine's tasks.
type Facts struct {
	Name      string `json:"name"`
	Group     string `json:"group"` // UUID
	GroupName string `json:"group_name"`
	Home      string `json:"home"` // gateway
	Place     Place  `json:"place,omitzero"`

	Served  bool     `json:"served,omitempty"`  // it is a group of attached volumes
	Aliases []string `json:"aliases,omitempty"` // further names that commands accept
	Result
}

// Place is the storage on which a machine runs at the standby site. Only nodes learn it.
type Place struct {
	Term  uint64 `json:"term"` // of the failover
	Disks []Disk `json:"disks,omitempty"`
	Clone string `json:"clone,omitempty"`
}

// Disk is a file or device at a node.
type Disk struct {
	Volume string `json:"volume"`
	Node   string `json:"node"`
	Kind   string `json:"kind"`
	Path   string `json:"path"`
}

// Volume identifies a volume at a point, and the disk that it held.
type Volume struct {
	ID       string `json:"id"`
	Attached bool   `json:"attached,omitempty"` // it was a disk of the machine
	Disk     string `json:"disk,omitempty"`     // that disk's identity; empty in points of release 0.4.0 and earlier
}

// Result holds the outputs of tasks.
type Result struct {
	Protector string            `json:"protector,omitempty"` // Prepare: the gateway at the standby site
	Base      string            `json:"base,omitempty"`      // Prepare: the snapshot against which unsent writes are saved
	Volumes   map[string]Volume `json:"volumes,omitempty"`   // Prepare: those of that snapshot, by name
	Hosts     string            `json:"hosts,omitempty"`     // Compare, Round: those that use served volumes
	NBD       []string          `json:"nbd,omitempty"`       // Compare, Round: the volumes that those hosts use over NBD
	Adopted   []string          `json:"adopted,omitempty"`   // Compare, Round: the disks of those volumes
	Unsent    api.UnsentWrites  `json:"unsent,omitzero"`     // Save
	Running   bool              `json:"running,omitempty"`   // Stop: the machine was not shut off, so it is started again; Retract: it runs at home
	Last      api.Point         `json:"last,omitzero"`       // Seal: the point that has all writes
}

// Activity describes a task that is not finished.
type Activity struct {
	Done         int64  `json:"done,omitempty"` // bytes
	Total        int64  `json:"total,omitempty"`
	Error        string `json:"error,omitempty"`        // an api.Obstacle
	Waits        bool   `json:"waits,omitempty"`        // Error names the hosts for which the task waits
	Unauthorized bool   `json:"unauthorized,omitempty"` // the task waits for a Permit

	Steps int64 `json:"steps,omitempty"` // signs of progress in one attempt; a record keeps the most, so that failing retries do not count
}

func (m *Machine) has(t Task) bool { return !m.Done[t].IsZero() }

// all reports whether every machine has finished the tasks.
func (r *Record) all(tasks ...Task) bool {
	return !slices.ContainsFunc(r.Machines, func(m *Machine) bool {
		return slices.ContainsFunc(tasks, func(t Task) bool { return !m.has(t) })
	})
}

func (r *Record) machine(group string) *Machine {
	for _, m := range r.everyMachine() {
		if m.Group == group {
			return m
		}
	}
	return nil
}

// latest returns the last time at which a machine finished one of the tasks.
func (r *Record) latest(tasks ...Task) (latest time.Time) {
	for _, m := range r.Machines {
		for _, t := range tasks {
			if m.Done[t].After(latest) {
				latest = m.Done[t]
			}
		}
	}
	return latest
}

// apply records an update, unless it is about a task that is not due for the caller.
func (r *Record) apply(caller Caller, u Update, now time.Time) {
	m := r.machine(u.Group)
	if m == nil {
		return
	}

	role, _ := r.roleOf(caller, m)
	if t := r.due(m, role, now); t == nil || t.name != u.Task {
		return
	}

	if u.Result == nil || u.Task == Follow {
		if m.Activity == nil {
			m.Activity = map[Role]Activity{}
		}
		u.Error = clip(u.Error)
		if most := m.Activity[role].Steps; u.Steps > most && (u.Task == Seal || u.Task == Finish) {
			r.Advanced = now
		} else {
			u.Steps = most
		}
		m.Activity[role] = u.Activity
		return
	}

	switch u.Task {
	case Prepare:
		m.Protector, m.Base, m.Volumes = u.Result.Protector, u.Result.Base, u.Result.Volumes
	case Compare, Round:
		m.Hosts, m.Adopted = clip(u.Result.Hosts), clipFiles(u.Result.Adopted)
		m.NBD = clipFiles(u.Result.NBD)
	case Save:
		unsent := u.Result.Unsent
		m.Unsent = api.UnsentWrites{
			Bytes:    unsent.Bytes,
			Snapshot: clip(unsent.Snapshot),
			Files:    clipFiles(unsent.Files),
		}
	case Stop:
		m.Running, m.Hosts = u.Result.Running, ""
	case Retract:
		if u.Result.Running { // it has started after all, and may have newer writes than the standby site
			m.Retreat, m.Activity = time.Time{}, nil
			return
		}
	case Seal:
		m.Last = api.Point{End: u.Result.Last.End, Digest: clip(u.Result.Last.Digest)}
	}

	m.finish(u.Task, role, now)
}

func (m *Machine) finish(t Task, role Role, now time.Time) {
	if m.Done == nil {
		m.Done = map[Task]time.Time{}
	}
	m.Done[t] = now
	delete(m.Activity, role)
}

// filesMax limits the files of a machine that a record lists.
const filesMax = 32

// clip limits a text that a gateway puts into Raft.
func clip(text string) string { return fmt.Sprintf("%.800s", text) }

func clipFiles(files []string) (clipped []string) {
	for _, file := range files[:min(len(files), filesMax)] {
		clipped = append(clipped, clip(file))
	}
	return clipped
}

// advance makes the decisions that concern all machines.
func (r *Record) advance(now time.Time) {
	switch {
	case !r.Ended.IsZero():
	case r.Canceled != "":
		if r.all(Tidy) && !slices.ContainsFunc(r.Machines, r.needsResume) {
			r.Ended = now
		}
	case !r.Switched.IsZero():
		if r.all(Tidy) && !slices.ContainsFunc(r.Machines, func(m *Machine) bool { return !m.retreating() && !m.has(Recycle) }) {
			r.Ended = now
		}
	case r.all(Finish):
		r.Switched = now
	case r.Stopping.IsZero():
		r.beginStopping(now)
	case now.Sub(r.latest(CatchUp, Stop, Seal, Finish)) > patience && now.Sub(r.Advanced) > patience:
		doing := "the machines were being shut down"
		if r.names().OnlyVolumes() {
			doing = "the volumes were being handed over"
		}
		r.cancel(fmt.Sprintf("there was no progress for %.0f minutes while %s; %s", patience.Minutes(), doing, r.unfinished(now)))
	}
}

// needsResume reports whether a canceled failback must wait until m is usable at the standby site
// again.
func (r *Record) needsResume(m *Machine) bool {
	return !r.Stopping.IsZero() && !m.has(Resume) && !m.Lost
}

// beginStopping begins the downtime once all gateways have recently shown that they are running and
// have caught up.
func (r *Record) beginStopping(now time.Time) {
	for _, m := range r.Machines {
		if r.Hold || m.has(CatchUp) && now.Sub(m.Done[CatchUp]) > patience {
			delete(m.Done, Round)
			delete(m.Done, CatchUp)
		}
	}
	r.markBlocked(now)
	if r.unblockedHave(CatchUp) && slices.ContainsFunc(r.Machines, func(m *Machine) bool { return m.Blocked == "" }) {
		r.leaveOutBlocked()
		r.Stopping = now
	}
}

func (r *Record) cancel(reason string) {
	r.Canceled = reason
	for _, m := range r.Machines {
		m.Activity = nil
	}
}

// requestCancel cancels the failback, unless that is too late.
func (r *Record) requestCancel(by Caller, now time.Time) error {
	switch {
	case r.Canceled != "":
	case r.startStalled(now, 0):
		r.retreat(now)
	case r.retreatReason() != "":
	case !r.Switched.IsZero():
		return api.WithAdvice(fmt.Errorf("%w: the failback of %s cannot be canceled, because it has already switched to the home site", api.ErrConflict, r.Title()),
			api.Step("to see its progress", r.Command()+" --status"))
	default:
		r.cancel("an operator canceled it at " + by.String())
	}

	return nil
}

// declareLost cancels the failback before its switch, and no longer waits for the gateway that
// served the caller's groups.
func (r *Record) declareLost(by Caller, groups []string) error {
	if !r.Switched.IsZero() {
		return api.WithAdvice(fmt.Errorf("%w: the failback of %s has already switched to the home site, with all writes", api.ErrConflict, r.Title()),
			api.Step("to see its progress", r.Command()+" --status"))
	}

	for _, m := range r.Machines {
		if role, _ := r.roleOf(by, m); role == AtHome && m.Served && slices.Contains(groups, m.Group) {
			m.Lost = true
		}
	}

	if r.Canceled == "" {
		r.cancel("an operator at " + by.String() + " declared the serving gateway lost, and took the volumes back without it")
	}
	return nil
}
