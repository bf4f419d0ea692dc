package api

import (
	"fmt"
	"math"
	"time"
)

// Recovery says whether a group can be recovered now, to which time, and what would be lost.
type Recovery struct {
	State  string `json:"state" enum:"ready,points_only,unknown,not_needed,behind,first_sync,standby_missing,standby_failed,unprotected" doc:"ready: a failover would yield every volume that needs a standby disk; points_only: the group has recovery points, and needs no standby disks; not_needed: it is empty, retired, or protected by another gateway. The states from behind on make the status degraded, except for unprotected after a cutover"`
	Reason string `json:"reason,omitempty" doc:"why the state is not ready"`
	Action string `json:"action,omitempty" doc:"what to do about it"`
	Rule   string `json:"rule,omitempty" doc:"the alert rule that reports the problem; absent: the state is no problem"`

	Problems []RecoveryProblem `json:"problems,omitempty" doc:"all problems of the group and its machine, the most urgent first"`

	Time            time.Time `json:"time,omitzero" doc:"time of the recovery point that a failover would use"`
	Loss            Loss      `json:"loss"`
	LagLimitSeconds float64   `json:"lag_limit_seconds" doc:"the lag above which the group is behind: its RPO, or else the limit of the alert rule lag"`

	OneComputer bool `json:"one_computer,omitempty" doc:"one computer has the volumes, their standby disks and all recovery points; only a node or weir up knows that"`

	Unsynced []string `json:"unsynced,omitempty" doc:"the volumes that are in their first sync, if a gateway can serve the group's other volumes without them"`

	StandbyRequired bool     `json:"standby_required" doc:"a volume without a standby disk is a problem"`
	StandbyUnknown  bool     `json:"standby_unknown,omitempty" doc:"the cluster is unreachable, so the next two fields are empty"`
	StandbyVolumes  int      `json:"standby_volumes" doc:"the number of volumes that have a usable standby disk"`
	Lacking         []string `json:"lacking,omitempty" doc:"volumes without a usable standby disk, unless they are exempt"`
}

// RecoveryProblem is one problem of a group or its machine.
type RecoveryProblem struct {
	Severity string `json:"severity" enum:"risk,warning,notice" doc:"a risk makes the status degraded; a warning only raises an alert; a notice is only shown"`
	Rule     string `json:"rule" doc:"the alert rule under which it falls"`
	Text     string `json:"text"`
	Action   string `json:"action,omitempty" doc:"what to do about it; a line that starts with two spaces is a command"`

	Cause string `json:"-"` // Text without the machine's name, if Text can be read without it
}

// The values of RecoveryProblem.Severity.
const (
	SeverityRisk    = "risk"
	SeverityWarning = "warning"
	SeverityNotice  = "notice"
)

// The values of Recovery.State.
const (
	RecoveryReady          = "ready"
	RecoveryPointsOnly     = "points_only"
	RecoveryUnknown        = "unknown"
	RecoveryNotNeeded      = "not_needed"
	RecoveryBehind         = "behind"
	RecoveryFirstSync      = "first_sync"
	RecoveryStandbyMissing = "standby_missing"
	RecoveryStandbyFailed  = "standby_failed"
	RecoveryUnprotected    = "unprotected"
)

// DefaultLagLimit is the lag above which a group without an RPO is behind.
const DefaultLagLimit = 5 * time.Minute

// AtRisk reports whether the group has less protection than it should have.
func (r Recovery) AtRisk() bool { return r.Rule != "" }

// Health returns degraded health for the most urgent risk, or else ok.
func (r Recovery) Health() Health {
	for _, p := range r.Problems {
		if p.Severity == SeverityRisk {
			return Health{State: HealthDegraded, Rule: p.Rule, Reason: p.Text, Action: p.Action}
		}
	}
	return Health{State: HealthOK}
}

// Degraded reports whether one of the group's problems makes the status degraded.
func (r Recovery) Degraded() bool { return r.Health().State != HealthOK }

// StandbyText describes the standby disks in a few words.
func (r Recovery) StandbyText() string {
	switch all := r.StandbyVolumes + len(r.Lacking); {
	case r.StandbyUnknown:
		return "unknown"
	case all == 0:
		return "-"
	case len(r.Lacking) == 0:
		return "ready"
	case r.StandbyVolumes > 0:
		return fmt.Sprintf("%d/%d", r.StandbyVolumes, all)
	case r.StandbyRequired:
		return "missing"
	}

	return "none"
}

// Loss bounds the writes that a recovery from the newest point would not contain.
type Loss struct {
	Known   bool      `json:"known" doc:"false: the gateway did not report its lag, so anything written after the newest point may be lost"`
	Seconds float64   `json:"seconds" doc:"the writes of at most this period are lost; 0: none"`
	AsOf    time.Time `json:"as_of,omitzero" doc:"the gateway's last contact, at which the period ends; later writes are lost too. Absent: the figure is current"`
}

// Text describes the loss, for example "nothing, as of the last contact at 2026-12-24 14:05:12".
func (l Loss) Text() string {
	if !l.Known {
		return "anything written after the newest point"
	}
	text := "nothing"
	if l.Seconds > 0 {
		text = "up to " + Age(math.Ceil(l.Seconds)) + " of writes"
	}
	if l.AsOf.IsZero() {
		return text
	}
	return text + ", as of the last contact at " + TimeText(l.AsOf)
}

// StandbyPolicy says which volumes of a group must have a standby disk.
type StandbyPolicy struct {
	Mode   string   `json:"mode" enum:"auto,required,none" doc:"auto: required if the group has ever had a standby disk, or any group of its gateway has one; none also accepts that nothing protects the group after a cutover"`
	Except []string `json:"except,omitempty" doc:"volumes that need no standby disk, such as swap; a failover continues without them"`
}

// The values of StandbyPolicy.Mode.
const (
	StandbyAuto     = "auto"
	StandbyRequired = "required"
	StandbyNone     = "none"
)
