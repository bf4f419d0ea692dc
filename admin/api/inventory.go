package api

import (
	"slices"
	"time"
)

// MachineState is the state of a machine in one word.
type MachineState string

// The states of a machine.
const (
	MachineProtected   MachineState = "protected"
	MachineOverdue     MachineState = "overdue"     // its newest round is older than its RPO allows
	MachineAtRisk      MachineState = "at-risk"     // it has a protector, but its recovery has another problem
	MachineUnprotected MachineState = "unprotected" // nothing copies it
	MachineFailedOver  MachineState = "failed-over" // it is at the standby site; Protector says whether it is copied there
	MachineMoved       MachineState = "moved"       // as MachineFailedOver, after a cutover
	MachineTwoCopies   MachineState = "two-copies"
	MachineRetired     MachineState = "retired" // an operator has retired it, or its gateway has given up the group, whose recovery points remain
	MachineUnknown     MachineState = "unknown"
)

// The values of MachineStatus.Operation.
const (
	OperationRestore  = "restore"
	OperationFailback = "failback"
	OperationAdoption = "adoption"
)

// The values of MachineStatus.Power.
const (
	PowerRunning = "running" // or paused
	PowerOff     = "off"
)

// MachineStatus says where a machine runs, and whether it can be recovered.
type MachineStatus struct {
	Name     string       `json:"name" doc:"it never changes, and commands accept it for the group"`
	Kind     string       `json:"kind,omitempty" enum:"vm,server,other" doc:"absent: a host of attached volumes that was failed over"`
	Identity string       `json:"identity,omitempty" doc:"for a VM, its UUID"`
	Group    string       `json:"group" doc:"GATEWAY/GROUP; the gateway changes when the machine moves"`
	GroupID  string       `json:"group_id"`
	State    MachineState `json:"state" enum:"protected,overdue,at-risk,unprotected,failed-over,moved,two-copies,retired,unknown"`
	Reason   string       `json:"reason,omitempty" doc:"why the state is not protected"`
	Next     string       `json:"next,omitempty" doc:"the next command"`
	NextAt   string       `json:"next_at,omitempty" doc:"where to run it, such as: gateway gw1"`

	VMName string    `json:"vm_name,omitempty" doc:"the present name of its VM, if that differs; commands accept it unless another machine has it"`
	FreeAt time.Time `json:"free_at,omitzero" doc:"when its recovery points are deleted; present only if an operator has retired it"`

	Operation string `json:"operation,omitempty" enum:"restore,failback,adoption" doc:"in progress or interrupted; a node does not know of an adoption"`

	Home   MachinePlace   `json:"home"`
	Live   MachinePlace   `json:"live" doc:"the one place where it may run"`
	Away   bool           `json:"away,omitempty" doc:"the live place is at the standby site"`
	Copies []MachinePlace `json:"other_copies,omitempty" doc:"other places where it is running or paused"`

	Power   string    `json:"power,omitempty" enum:"running,off" doc:"of a VM at its live place, as last reported; absent: not known"`
	Stopped time.Time `json:"stopped,omitzero" doc:"when it was shut down at home; absent: it runs, or has been off since it was first seen"`

	Protector string    `json:"protector,omitempty" doc:"the gateway that receives its rounds"`
	Every     float64   `json:"every_seconds,omitempty" doc:"interval between rounds"`
	LastRound time.Time `json:"last_round,omitzero" doc:"the moment that its newest committed round shows, even if that round changed nothing"`
	Compared  time.Time `json:"compared,omitzero" doc:"every block was compared with the machine at this time or later"`
	Recovery  Recovery  `json:"recovery" doc:"with the possible loss, and all problems"`

	Plan      string    `json:"plan,omitempty" doc:"this and the next two fields are known only at a node"`
	LastDrill string    `json:"last_drill,omitempty" enum:"passed,started,failed,skipped"`
	Drilled   time.Time `json:"drilled,omitzero"`

	FirstCopy bool `json:"-"` // the reason is that its first copy is not complete
}

// MachinePlace is the place of one copy of a machine. It has either a gateway or a node, unless it
// is not known.
type MachinePlace struct {
	Gateway  string             `json:"gateway,omitempty"`
	Node     string             `json:"node,omitempty"`
	Host     string             `json:"host,omitempty" doc:"the host's name, or a name in the node's setting hypervisors"`
	Domain   string             `json:"domain,omitempty" doc:"its name in libvirt"`
	Libvirt  string             `json:"libvirt,omitempty"`
	Clone    string             `json:"clone,omitempty"`
	Disks    []MachinePlaceDisk `json:"disks,omitempty"`
	Point    Point              `json:"point,omitzero" doc:"the recovery point from which it started there"`
	ServedBy string             `json:"served_by,omitempty" doc:"the gateway of the standby site that serves its attached volumes, or has been chosen to"`
	Planned  bool               `json:"planned,omitempty" doc:"a planned move has brought it there, and not a failover"`
	Since    time.Time          `json:"since,omitzero"`
	Power    string             `json:"power,omitempty" enum:"running,paused" doc:"absent: off, or not known"`
}

// MachinePlaceDisk is a disk of a copy of a machine.
type MachinePlaceDisk struct {
	Volume string `json:"volume"`
	Kind   string `json:"kind" doc:"at home, the image's format; at the standby site, raw, block or nbd"`
	Path   string `json:"path" doc:"the image or device on the node, or on the gateway"`
}

// Where names the daemon of the place, for example "node p1".
func (p MachinePlace) Where() string {
	switch {
	case p.Gateway != "":
		return "gateway " + p.Gateway
	case p.Node != "":
		return "node " + p.Node
	}
	return "the standby site"
}

// Text is like Where, and adds the domain, the clone or the disks.
func (p MachinePlace) Text() string {
	var paths []string
	for _, d := range p.Disks {
		paths = append(paths, d.Path)
	}

	switch {
	case p.ServedBy != "":
		return "gateway " + p.ServedBy
	case p.Domain != "":
		return p.Where() + " (domain " + p.Domain + ")"
	case p.Clone != "":
		return p.Where() + " (clone " + p.Clone + ")"
	case len(paths) > 0:
		return p.Where() + " (" + ShortList(paths, 4) + ")"
	}

	return p.Where()
}

// MachineList lists the machines by name. A node lists those of all hosts, and a gateway those that
// it protects or has protected.
type MachineList struct {
	Items []MachineStatus `json:"items"`
	Hosts []MachineHost   `json:"hosts"`
	Stale bool            `json:"stale,omitempty" doc:"the cluster does not answer, so the places are those that were last known"`
}

// MachineHost is the computer of a gateway.
type MachineHost struct {
	Gateway     string          `json:"gateway"`
	Hostname    string          `json:"hostname,omitempty"`
	Site        string          `json:"site,omitempty"`
	Standby     bool            `json:"standby,omitempty" doc:"at a node: it is in the node's own site"`
	Page        string          `json:"page,omitempty" doc:"URL of the gateway's web pages, as it reports it"`
	Unprotected []UnprotectedVM `json:"unprotected_vms,omitempty"`
}

// LatestPoint is the name that selects a group's newest recovery point, unless a snapshot has that
// name.
const LatestPoint = "latest"

// OtherProblems returns the machine's problems, except the one that is the reason for its state.
func (m MachineStatus) OtherProblems() []RecoveryProblem {
	return slices.DeleteFunc(slices.Clone(m.Recovery.Problems), func(p RecoveryProblem) bool { return p.Text == m.Reason })
}
