package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// The kinds of a Run.
const (
	RunDrill    = "drill"    // writable clones on an isolated network
	RunMove     = "move"     // after a cutover
	RunFailover = "failover" // after the loss of the source site
)

// The states of a Run.
const (
	RunWaiting  = "waiting" // a move whose groups have not been cut over yet
	RunRunning  = "running"
	RunKept     = "kept" // a drill that has its result, and whose machines still run
	RunCleaning = "cleaning"
	RunDone     = "done"
)

// The results of a Run and of a RunMachine.
const (
	ResultPassed    = "passed"
	ResultStarted   = "started" // powered on, but there is no check that shows more
	ResultFailed    = "failed"
	ResultCancelled = "cancelled" // only of a run
	ResultSkipped   = "skipped"   // only of a machine
	ResultDefined   = "defined"   // only of a machine: it has its domain, and was left off
)

// The phases of a RunMachine. Each is recorded before its work begins.
const (
	MachinePending   = "pending"
	MachinePreparing = "preparing"
	MachineStarting  = "starting"
	MachineChecking  = "checking"
	MachineDone      = "done"
	MachineRemoved   = "removed"
)

// RunSummary describes a run without its machines.
type RunSummary struct {
	ID     string `json:"id"`
	Plan   string `json:"plan"`
	Kind   string `json:"kind" enum:"drill,move,failover"`
	Node   string `json:"node" doc:"the node that executes it"`
	State  string `json:"state" enum:"waiting,running,kept,cleaning,done"`
	Result string `json:"result,omitempty" enum:"passed,started,failed,cancelled" doc:"started: nothing failed, but a machine has no checks; absent: not known yet"`
	Error  string `json:"error,omitempty" doc:"a failure that concerns no single machine"`

	Obstacle string `json:"obstacle,omitempty" doc:"for the active run of a plan, why it does not proceed: the cause in the first line, and advice in the others"`

	Started          time.Time `json:"started"`
	Ended            time.Time `json:"ended,omitzero" doc:"when the result was known"`
	ObjectiveSeconds float64   `json:"objective_seconds,omitempty" doc:"the plan's recovery time objective"`
}

// StateText returns the state of an unfinished run, or the cause of its obstacle.
func (r RunSummary) StateText() string {
	if cause, _ := SplitObstacle(r.Obstacle); cause != "" {
		return "held up: " + cause
	}
	return r.State
}

// Advice returns what to do about the obstacle, or "".
func (r RunSummary) Advice() string {
	_, advice := SplitObstacle(r.Obstacle)
	return advice
}

// Duration returns the time from the start to the result, or 0 if there is no result yet.
func (r RunSummary) Duration() time.Duration {
	if r.Ended.IsZero() {
		return 0
	}
	return r.Ended.Sub(r.Started)
}

// Late reports whether the run took longer than its objective.
func (r RunSummary) Late() bool {
	return r.ObjectiveSeconds > 0 && r.Duration().Seconds() > r.ObjectiveSeconds
}

// Text describes the result, or the state if there is no result yet.
func (r RunSummary) Text() string {
	if r.Late() && (r.Result == ResultPassed || r.Result == ResultStarted) {
		return r.Result + " late"
	}
	return cmp.Or(r.Result, r.State)
}

// Progress describes how far the run is.
func (r Run) Progress() Progress {
	p := Progress{What: r.Kind + " " + r.Plan + ": " + r.State, Total: int64(len(r.Machines)), Unit: "machines"}
	var busy []string
	for _, m := range r.Machines {
		if m.Result != "" {
			p.Done++
		} else if m.Phase != MachinePending {
			busy = append(busy, m.Phase+" "+m.Group)
		}
	}

	if len(busy) > 0 && r.State == RunRunning {
		if p.What = strings.Join(busy[:min(len(busy), 2)], ", "); len(busy) > 2 {
			p.What += fmt.Sprintf(" and %d more", len(busy)-2)
		}
	}

	return p
}

// Run is one execution of a recovery plan. It is the record from which an interrupted run resumes,
// and afterwards its report. It has all that it needs of the plan, so that a later change of the
// plan does not affect it.
type Run struct {
	RunSummary
	Scheduled   bool              `json:"scheduled,omitempty" doc:"the plan's schedule has started it"`
	At          string            `json:"at,omitempty" doc:"the requested time or snapshot; absent: the newest points"`
	KeepSeconds float64           `json:"keep_seconds,omitempty" doc:"how long a drill's machines keep running after the result"`
	KeepUntil   time.Time         `json:"keep_until,omitzero"`
	Networks    map[string]string `json:"networks,omitempty" doc:"as in the plan"`
	DrillSpace  int64             `json:"drill_space,omitempty" doc:"as in the plan"`
	Machines    []RunMachine      `json:"machines" doc:"in the order of their steps"`

	SameNetworks bool `json:"same_networks,omitempty" doc:"as in the plan"`
	Partial      bool `json:"partial,omitempty" doc:"a drill of only some machines of the plan"`
}

// RunMachine is a machine in a run.
type RunMachine struct {
	PlanMachine
	GroupID string    `json:"group_id"`
	Point   Point     `json:"point" doc:"the recovery point that the machine starts from"`
	Domain  string    `json:"domain,omitempty" doc:"the machine's name at the hypervisor"`
	Disks   []RunDisk `json:"disks,omitempty" doc:"the standby disks of a move"`
	Served  *Served   `json:"served,omitempty" doc:"how hosts attach the volumes of a group that the run has served"`

	Off         bool   `json:"off,omitempty" doc:"it is defined, but not started"`
	PowerReason string `json:"power_reason,omitempty" doc:"why it is started or left off"`

	Phase       string        `json:"phase" enum:"pending,preparing,starting,checking,done,removed"`
	Result      string        `json:"result,omitempty" enum:"passed,started,defined,failed,skipped"`
	Explanation string        `json:"explanation,omitempty" doc:"why it failed or was skipped"`
	Warnings    []string      `json:"warnings,omitempty"`
	Started     time.Time     `json:"started,omitzero" doc:"when it was powered on"`
	Ended       time.Time     `json:"ended,omitzero" doc:"when its result was known"`
	Results     []CheckResult `json:"results,omitempty" doc:"one for each check"`
	Outside     []string      `json:"outside,omitempty" doc:"addresses outside the plan that it tried to reach during a drill"`
	BytesRead   int64         `json:"bytes_read,omitempty" doc:"read from its disks until its result was known"`
	Screenshot  bool          `json:"screenshot,omitempty" doc:"the run's node has a screenshot"`
}

// RunDisk is a standby disk on which a machine starts.
type RunDisk struct {
	ID     string `json:"id"`
	Volume string `json:"volume"`
	Kind   string `json:"kind"`
	Place  string `json:"place"`
}

// CheckResult is the outcome of a PlanCheck.
type CheckResult struct {
	Check        string  `json:"check" doc:"as in the plan file"`
	Passed       bool    `json:"passed"`
	AfterSeconds float64 `json:"after_seconds,omitempty" doc:"time from power-on until the check passed"`
	Detail       string  `json:"detail,omitempty" doc:"the outcome of the latest attempt"`
}

// RunList lists runs, the newest first.
type RunList struct {
	Items []Run `json:"items"`
}
