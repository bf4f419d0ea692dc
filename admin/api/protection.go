package api

import "time"

// The kinds of source of a protected machine.
const (
	SourceVM     = "vm"
	SourceServer = "server"
	SourceOther  = "other"
)

// The states of a protected machine.
const (
	ProtectionWaiting   = "waiting"    // no protector has begun a round yet
	ProtectionFirstCopy = "first-copy" // there is no recovery point yet
	ProtectionActive    = "protected"
	ProtectionAtRisk    = "at-risk"   // rounds succeed, but a disk is neither copied nor excluded
	ProtectionComparing = "comparing" // change tracking was lost, so the disks are read in full
	ProtectionFailing   = "failing"   // the latest round failed
	ProtectionOffline   = "offline"   // the protector does not report
	ProtectionShutOff   = "shut-off"  // the machine is off, and the newest round shows its disks
	ProtectionPaused    = "paused"    // an operator has suspended the rounds for a limited time
	ProtectionStopped   = "stopped"
	ProtectionPromoted  = "promoted" // the copy was cut over or failed over
)

// ProtectionDeleted is the order to stop for a protector whose group no longer exists.
const ProtectionDeleted = "deleted"

// The states of the standby disks of a protected machine.
const (
	StandbyDisksNone       = "none"
	StandbyDisksIncomplete = "incomplete" // a volume has none
	StandbyDisksFilling    = "filling"    // a disk holds no recovery point yet
	StandbyDisksReady      = "ready"
	StandbyDisksFailed     = "failed"
	StandbyDisksUnknown    = "unknown" // the provider is unreachable
)

// MachineVolume returns the name of the volume that holds the copy of a machine's disk. It is the
// same at every gateway.
func MachineVolume(machine, disk string) string { return UnqualifiedName(machine) + "-" + disk }

// Protection is a running machine whose disks are copied to a group of the same name.
type Protection struct {
	Machine string `json:"machine" doc:"also the name of its group"`
	VMName  string `json:"vm_name,omitempty" doc:"the present name of its VM, if that differs"`
	ProtectionSettings
	State    string  `json:"state" enum:"waiting,first-copy,protected,comparing,failing,offline,stopped,promoted,shut-off,paused,at-risk"`
	Reason   string  `json:"reason,omitempty" doc:"why there is no newer recovery point"`
	Overdue  bool    `json:"overdue" doc:"the newest recovery point is older than the group's RPO allows"`
	Point    *Point  `json:"point,omitempty" doc:"the newest recovery point; absent until the provider has the first copy"`
	PointAge float64 `json:"point_age_seconds,omitempty" doc:"time since the moment that the newest recovery point shows; for a machine that is shut off, since its disks were last found unchanged"`

	LocalCopy string `json:"local_copy,omitempty" enum:"full,none,refilling" doc:"whether the gateway keeps the content of the disks, or only hashes"`

	Started  time.Time `json:"started"`
	Reported time.Time `json:"reported,omitzero" doc:"the protector's latest report since the gateway started"`

	PausedUntil  time.Time       `json:"paused_until,omitzero" doc:"when the rounds resume"`
	CompareEvery float64         `json:"compare_every_seconds,omitempty" doc:"period within which every block of the copy is compared with the machine"`
	Compared     time.Time       `json:"compared,omitzero" doc:"every block was compared with the machine at this time or later; absent if some never were"`
	Suspect      []SuspectPoints `json:"suspect,omitempty" doc:"recovery points that may differ from the machine, oldest first"`

	Disks     []ProtectedDisk    `json:"disks"`
	Round     *RoundProgress     `json:"round,omitempty" doc:"the open round"`
	FirstCopy *FirstSync         `json:"first_copy,omitempty" doc:"how much of the first copy has reached the provider; its total is an estimate until the disks are read"`
	Last      *SealedRound       `json:"last_round,omitempty" doc:"the newest sealed round"`
	Warnings  []string           `json:"warnings,omitempty"`
	Standby   *ProtectionStandby `json:"standby,omitempty"`

	Uncopied     []string `json:"uncopied,omitempty" doc:"the warnings about disks that are neither copied nor excluded; the machine is at risk, and cannot be cut over"`
	CopyWarnings []string `json:"copy_warnings,omitempty" doc:"the warnings of the machine's definition; they raise no alert"`

	StandbyState string `json:"standby_state" enum:"none,incomplete,filling,ready,failed,unknown" doc:"combined state of the standby disks of all its volumes"`
	Leftovers    bool   `json:"leftovers,omitempty" doc:"protection has ended, but the protector has not yet confirmed that it removed its change tracking"`
}

// Ended reports whether the machine is no longer copied.
func (p Protection) Ended() bool {
	return p.State == ProtectionStopped || p.State == ProtectionPromoted
}

// SuspectPoints are the recovery points between the last good comparison and one that found an
// untracked change.
type SuspectPoints struct {
	After time.Time `json:"after,omitzero" doc:"time of the last good comparison; absent if there was none"`
	Found time.Time `json:"found" doc:"when the difference was found; later points are not affected"`
	Disk  string    `json:"disk"`
	Off   int64     `json:"off" doc:"the first chunk that differed"`
}

// VerifyMachine is the result of comparing a machine's copy with the machine.
type VerifyMachine struct {
	Machine string         `json:"machine"`
	Equal   bool           `json:"equal" doc:"the copy equals the machine, and no untracked change was found"`
	Suspect *SuspectPoints `json:"suspect,omitempty" doc:"the copy differed; it was repaired, unless there is an error"`
	Error   string         `json:"error,omitempty" doc:"why the comparison was not completed"`
	Damaged bool           `json:"damaged,omitempty" doc:"a restore has left damage on a disk, so the copy is right and was not changed; error has the details"`
}

// ProtectionPause is the request to suspend the rounds of a machine.
type ProtectionPause struct {
	Seconds float64 `json:"seconds" doc:"time after which the rounds resume; 0 resumes them now"`
}

// ProtectionList is the list of a gateway's protected machines.
type ProtectionList struct {
	Items []Protection `json:"items"`
}

// ProtectedDisk is a disk of a protected machine, with the volume that holds its copy.
type ProtectedDisk struct {
	SourceDisk
	Volume  string `json:"volume"`
	Removed bool   `json:"removed,omitempty" doc:"the machine no longer has the disk; the volume keeps its last content"`
	Standby string `json:"standby,omitempty" doc:"place of its standby disk"`
}

// SourceDisk is a disk as its machine sees it.
type SourceDisk struct {
	Name      string `json:"name" doc:"stable across restarts of the machine; the volume is named MACHINE-NAME"`
	Size      int64  `json:"size" doc:"bytes"`
	BlockSize int    `json:"block_size" doc:"logical sector size: 512 or 4096"`
}

// ProtectionStart is the request to protect a machine, or to change the settings of its protection.
type ProtectionStart struct {
	ProtectionSettings
	Reuse bool `json:"reuse,omitempty" doc:"the group may already have volumes, which are an earlier copy of the machine and are overwritten"`

	CompareEvery float64 `json:"compare_every_seconds,omitempty" doc:"period within which every block is compared with the machine; absent: unchanged, at first 7 days"`
	Allocated    int64   `json:"allocated_bytes,omitempty" doc:"data on the machine's disks, if known; a first copy that does not fit is refused"`

	LocalCopy string `json:"local_copy,omitempty" enum:"auto,full,none" doc:"for a VM; auto chooses for a new protection; absent: unchanged, at first full"`
	DiskBytes int64  `json:"disk_bytes,omitempty" doc:"total size of the machine's disks, by which auto chooses"`
}

// ProtectionSettings are the settings of a protected machine.
type ProtectionSettings struct {
	Kind   string  `json:"kind" enum:"vm,server,other"`
	Source string  `json:"source,omitempty" doc:"where the machine runs, for people to read"`
	Every  float64 `json:"every_seconds,omitempty" doc:"interval between rounds; absent: unchanged, at first 30"`
}

// ProtectionStandby asks for a standby disk for every present and future volume of a machine.
type ProtectionStandby struct {
	Directory string `json:"directory" doc:"absolute path at the provider node; each disk is the raw file VOLUME.raw in it"`
	Node      string `json:"node,omitempty" doc:"provider node; may be left out when there is one"`

	Default bool   `json:"default,omitempty" doc:"the directory is the cluster's default, and changes with it; ignored in requests"`
	Prefix  string `json:"prefix,omitempty" doc:"precedes the names of the files if another host has a machine of the same name; ignored in requests"`
}

// ProtectorReport is the heartbeat of a protector.
type ProtectorReport struct {
	Round    string   `json:"round,omitempty" doc:"the open round, whose lease is renewed"`
	Done     int64    `json:"done_bytes,omitempty" doc:"progress of the open round"`
	Total    int64    `json:"total_bytes,omitempty"`
	Queued   int64    `json:"queued,omitempty" doc:"how often the open round has waited for the turn of another machine; only from the gateway's own protectors"`
	Compare  string   `json:"compare,omitempty" doc:"why the open round reads whole disks"`
	Error    string   `json:"error,omitempty" doc:"why the latest round failed"`
	Failed   string   `json:"failed_request,omitempty" doc:"the request for which that round was run"`
	Waiting  string   `json:"waiting,omitempty" doc:"why the open round cannot be sealed yet"`
	Warnings []string `json:"warnings,omitempty" doc:"problems that need attention; each raises an alert"`
	Uncopied []string `json:"uncopied,omitempty" doc:"describes each disk that is neither copied nor excluded"`
	Removed  bool     `json:"removed,omitempty" doc:"after an order to stop: nothing is left on the source"`
	Checked  bool     `json:"checked,omitempty" doc:"the open round has completed its checks, and found no difference"`
	Paused   string   `json:"paused,omitempty" doc:"the pause for which the machine has been released"`
	Stopped  string   `json:"stopped,omitempty" doc:"the request with check_stop for which the machine was found to be stopped and unchanged"`
	Seen     string   `json:"seen,omitempty" doc:"version of the orders that the protector has; while they are current, the reply waits for up to two seconds"`

	Parked ParkedPeriod `json:"parked,omitzero" doc:"only from the gateway's own protectors"`
}

// ParkedPeriod is the latest period in which a machine was shut off and unchanged, and got no
// rounds.
type ParkedPeriod struct {
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until"`
	Reason string    `json:"reason,omitempty" doc:"the state of the machine and its copy; empty once the period has ended"`
}

// ProtectorOrders is the gateway's reply to a ProtectorReport.
type ProtectorOrders struct {
	Version string  `json:"version"`
	Every   float64 `json:"every_seconds"`
	Request string  `json:"request,omitempty" doc:"a round must begin now, and name this request"`
	Quiesce bool    `json:"quiesce,omitempty" doc:"a cutover is in progress: the source must be stopped before the requested round, and stay stopped while this is set"`
	Stop    string  `json:"stop,omitempty" enum:"stopped,promoted,deleted" doc:"protection has ended"`
	Pause   string  `json:"pause,omitempty" doc:"names a pause: end the round, release the machine, and begin no round while this is set"`

	FailedOver bool `json:"failed_over,omitempty" doc:"with promoted, for a server: it was failed over, so its source must no longer serve"`
	Moved      bool `json:"moved,omitempty" doc:"with promoted, for a server: it was cut over, so its source must power off"`

	CheckStop bool `json:"check_stop,omitempty" doc:"for a server: in place of a round, the request asks whether the source has stayed stopped since its last round"`

	Compare bool `json:"compare,omitempty" doc:"a background check is pending; a round is due when this becomes true"`

	Protocol int `json:"protocol,omitempty" doc:"the gateway's revision of the protocol; it refuses the fields of later ones"`
}
