package api

import "time"

// Group is a consistency group: volumes that share one order of writes.
type Group struct {
	Name        string    `json:"name"`
	ID          string    `json:"id"`
	Timeline    string    `json:"timeline"`
	Volumes     []string  `json:"volumes"`
	Replication string    `json:"replication" doc:"on, off, or the state that prevents replication" enum:"on,off,blocked,fenced,stopped"`
	Committed   Point     `json:"committed" doc:"newest point that the provider has"`
	Sealed      uint64    `json:"epochs_sealed"`
	Pending     Pending   `json:"pending"`
	LagSeconds  float64   `json:"lag_seconds" doc:"age of the oldest write that is not committed; with lag_unknown the most that it can be"`
	Log         Log       `json:"log"`
	Rates       Rates     `json:"rates"`
	Wire        Wire      `json:"wire"`
	Error       string    `json:"error,omitempty" doc:"latched or latest failure"`
	Mode        GroupMode `json:"mode" doc:"when a flush is acknowledged"`
	Limit       *Limit    `json:"limit,omitempty" doc:"limit of the link; absent: none is set"`
	Kept        *Kept     `json:"kept,omitempty" doc:"how far its points reach back; absent while the provider does not report it"`
	Quota       *Quota    `json:"quota,omitempty" doc:"the group's quota and usage at the provider; absent while the provider does not answer"`

	Weight    int    `json:"weight,omitempty" doc:"the group's share of resources among busy groups, 1 to 1000; only at a gateway"`
	Health    Health `json:"health,omitzero" doc:"health of this group alone; only at a gateway"`
	Migration string `json:"migration,omitempty" enum:"following,cutover,fenced,done,aborted" doc:"state of its latest migration; absent: it has had none. A provider reports only following, until the source is fenced"`
	Failback  string `json:"failback,omitempty" enum:"filling,following,returning,failed" doc:"state of its return to this gateway; absent: none is under way"`
	Closed    bool   `json:"closed,omitempty" doc:"a failback has closed its volumes at the standby site, and has not opened them at home yet"`

	Recovery Recovery      `json:"recovery,omitzero" doc:"absent while the group is not open"`
	Standby  StandbyPolicy `json:"standby,omitzero" doc:"at a provider: as its gateway reports it"`

	DeletedVolumes   []DeletedVolume   `json:"deleted_volumes,omitempty" doc:"deleted volumes that recovery points still contain; only at a gateway"`
	FailingSchedules []ScheduleFailure `json:"failing_schedules,omitempty" doc:"snapshot schedules whose latest attempt failed; only at a gateway"`

	Protection *Protection `json:"protection,omitempty" doc:"protection state of the machine that is copied to this group; only at a gateway"`

	Machine      string  `json:"machine,omitempty" doc:"the name of its machine in the cluster"`
	RoundSeconds float64 `json:"round_seconds,omitempty" doc:"interval between the rounds of that machine; absent: hosts attach the volumes"`

	ServedFor string `json:"served_for,omitempty" doc:"at a gateway that serves the group at the standby site: GATEWAY/GROUP at its home"`

	VMName string    `json:"vm_name,omitempty" doc:"the present name of the machine's VM, if that differs"`
	FreeAt time.Time `json:"free_at,omitzero" doc:"when the group is deleted, because its machine was retired"`

	Opened time.Time `json:"opened,omitzero" doc:"when the gateway began to open it: at its start, or for a decision or a failback"`

	Gateway      *GatewayContact `json:"gateway,omitempty" doc:"only at a provider, which knows nothing of pending, log, rates and wire"`
	LagUnknown   bool            `json:"lag_unknown,omitempty" doc:"at a provider: the gateway does not report its lag now"`
	CutOff       bool            `json:"cut_off,omitempty" doc:"at a gateway: the group is to be replicated, and no provider is reachable"`
	StalledDisks int             `json:"stalled_disks,omitempty" doc:"number of standby disks that are not being updated, because they have failed or are in conflict"`

	ObjectiveSeconds float64     `json:"objective_seconds,omitempty" doc:"the recovery point objective; absent: none is set"`
	Bottleneck       string      `json:"bottleneck,omitempty" doc:"what slows the group down; only while it lags. GET /groups/{group}/lag says more"`
	BottleneckText   string      `json:"bottleneck_text,omitempty" doc:"the bottleneck in words, with figures"`
	BottleneckAction string      `json:"bottleneck_action,omitempty" doc:"what to do about it"`
	Stages           []StageTime `json:"stages" doc:"where the time of replication went since the start"`
	PackagingCPU     float64     `json:"packaging_cpu_seconds" doc:"processor time of packaging since the start"`

	Elsewhere *Elsewhere `json:"elsewhere,omitempty" doc:"after a cutover or a failover: what protects its servers"`
	Moved     bool       `json:"moved,omitempty" doc:"the group was cut over: its machines run elsewhere, so it is expected to be read-only on this gateway"`
	Choices   []string   `json:"choices,omitempty" doc:"the operator's choices when the group is read-only because its history has diverged from the cluster's: restore, takeover, overwrite"`
	Deciding  string     `json:"deciding,omitempty" doc:"decision that is being carried out"`

	RestoreLoss []string `json:"restore_loss,omitempty" doc:"what the latest restore or failback has left out; absent after a restart of the gateway"`

	DecidingProgress *Progress `json:"deciding_progress,omitempty" doc:"progress of an overwrite"`
	Branches         []Branch  `json:"branches,omitempty" doc:"histories of this group, or of what was in its place, that were replaced by a restore"`
}

// DefaultGroup is the group of volumes that are created without one.
const DefaultGroup = "main"

// Busy groups share processor, disk, link and log in proportion to their weights.
const (
	WeightDefault = 100
	WeightMax     = 1000
)

// GroupCreate is the request to create an empty group.
type GroupCreate struct {
	Name   string `json:"name" doc:"1 to 64 characters of a-z, 0-9, dot, dash, underscore; begins with a letter or digit"`
	Weight int    `json:"weight,omitempty" doc:"1 to 1000; 100 when absent"`
}

// Branch is the directory with the local history that a restore has set aside. It is never
// replayed.
type Branch struct {
	Name   string    `json:"name"`
	Path   string    `json:"path" doc:"directory on the gateway"`
	Group  string    `json:"group" doc:"UUID"`
	At     time.Time `json:"at" doc:"when it was put aside"`
	Reason string    `json:"reason,omitempty" doc:"why the group was read-only then"`
}

// The decisions that an operator can make about a group.
const (
	ActRestore   = "restore"
	ActTakeover  = "takeover"
	ActOverwrite = "overwrite"
	ActCancel    = "cancel" // ends a restore that is in progress
)

// GroupAct is a decision about a read-only group.
type GroupAct struct {
	Act  string `json:"act" enum:"restore,takeover,overwrite,cancel" doc:"restore: fill the gateway from the cluster's newest point; takeover: take the group from the gateway that has it, with the same history; overwrite: make the gateway's content the next point; cancel: end a restore that is in progress"`
	From string `json:"from,omitempty" doc:"restore: group of the cluster to restore, by UUID or GATEWAY/NAME; absent: the one that belongs here"`

	Disks map[string]string `json:"disks,omitempty" doc:"restore: by volume, absolute path of the disk that becomes the volume as it is, such as one that a migration promoted; how it differs from the newest point is sent. Absent: the volumes are filled from the cluster"`

	TrustDisks bool `json:"trust_disks,omitempty" doc:"restore: accept disks whose content suggests that they are swapped"`
	Force      bool `json:"force,omitempty" doc:"although the machine is running at the standby site, and without the data that only the present gateway has"`
}

// GroupDecision is an accepted decision. The gateway reopens the group to carry it out.
type GroupDecision struct {
	Act   string `json:"act"`
	Group string `json:"group" doc:"UUID of the cluster's group"`
	Note  string `json:"note,omitempty" doc:"cancel: what the restore has left behind"`
}

// Point identifies a recovery point.
type Point struct {
	Timeline string    `json:"timeline"`
	End      uint64    `json:"end" doc:"last sequence that the point has"`
	Digest   string    `json:"digest"`
	Time     time.Time `json:"time,omitzero"`
}

// Pending counts the data on the gateway that is not committed yet.
type Pending struct {
	Epochs        int       `json:"epochs" doc:"sealed and not committed"`
	Bytes         int64     `json:"bytes"`
	ActiveBytes   int64     `json:"active_bytes" doc:"written and not sealed"`
	ExpectedBytes int64     `json:"expected_bytes,omitempty" doc:"estimate of the bytes that must be sent for the sealed and the unsealed writes"`
	OldestSealed  time.Time `json:"oldest_sealed,omitzero"`
}

// Rates show whether a lagging group is catching up. It is, while hosts write more slowly than data
// is committed.
type Rates struct {
	DirtyingBytes float64 `json:"dirtying_bytes_per_second" doc:"recent rate of the hosts' writes"`
	DrainingBytes float64 `json:"draining_bytes_per_second" doc:"recent rate at which the hosts' writes were committed; 0 if none were"`
	CatchUp       float64 `json:"catch_up_seconds,omitempty" doc:"until the lag is gone; absent when it does not lag or that is not known yet, -1 when it grows"`
	Overflow      bool    `json:"overflow" doc:"the write log has overflowed: epochs are moved to the base before they are committed"`
	Throttle      bool    `json:"throttle" doc:"hosts are slowed down while the group lags"`
}

// GroupChange changes the settings of a group persistently. Absent fields are left unchanged.
type GroupChange struct {
	Throttle  *bool          `json:"throttle,omitempty" doc:"slow hosts down while the group lags"`
	Limit     *LimitChange   `json:"limit,omitempty" doc:"limit of the link, by a schedule; it applies at once"`
	Objective *float64       `json:"objective_seconds,omitempty" doc:"recovery point objective that the lag is compared with; 0: none"`
	Weight    *int           `json:"weight,omitempty" doc:"1 to 1000"`
	Standby   *StandbyPolicy `json:"standby,omitempty" doc:"which volumes must have a standby disk"`
}

// Log is the usage of a group's write log.
type Log struct {
	UsedBytes   int64  `json:"used_bytes"`
	BudgetBytes int64  `json:"budget_bytes"`
	NoSpace     string `json:"no_space,omitempty" doc:"what has failed for lack of space on the gateway's disk"`
	Waiting     bool   `json:"waiting" doc:"writes wait for space in the log, or have been refused for lack of it"`
}

// Wire counts the bytes of the provider connection as sent, before TLS.
type Wire struct {
	SentBytes     uint64 `json:"sent_bytes"`
	ReceivedBytes uint64 `json:"received_bytes"`
	PackBytes     uint64 `json:"pack_bytes" doc:"payload of packs within sent_bytes"`
	HostBytes     uint64 `json:"host_bytes" doc:"bytes that hosts wrote since the start"`
	SavedBytes    int64  `json:"saved_bytes" doc:"committed_bytes less sent_bytes"`
	Epochs        uint64 `json:"epochs" doc:"epochs committed since the start"`

	CommittedBytes uint64 `json:"committed_bytes,omitempty" doc:"data for which pack_bytes were sent, without discards and zeroing"`
	ResentBytes    uint64 `json:"resent_bytes,omitempty" doc:"part of sent_bytes that was lost or refused, and had to be sent again"`
}
