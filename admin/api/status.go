package api

import (
	"time"

	"github.com/dustin/go-humanize/english"
)

// Role is what one process does.
type Role string

const (
	RoleAll      Role = "all"      // gateway and one-node provider in one process
	RoleGateway  Role = "gateway"  // frontends and write path, provider elsewhere
	RoleProvider Role = "provider" // a node of the provider cluster
)

// Words returns the role's name for messages.
func (r Role) Words() string {
	if r == RoleAll {
		return "gateway and provider"
	}
	return string(r)
}

// Health is the state of the system in one word, with the reason and advice.
type Health struct {
	State  string `json:"state" doc:"ok, starting, degraded, failed or stopping" enum:"ok,starting,degraded,failed,stopping"`
	Reason string `json:"reason,omitempty" doc:"why the state is not ok"`
	Action string `json:"action,omitempty" doc:"what to do about it; a line that starts with two spaces is a command"`

	Rule    string `json:"rule,omitempty" doc:"the alert rule that reports the same condition; absent: the rule health"`
	Runbook string `json:"runbook,omitempty" doc:"the page of the manual about it, below /manual/; only for the whole system"`

	Progress *Progress `json:"progress,omitempty" doc:"progress of the current startup step, such as a restore"`

	Failback string `json:"-"` // the FailbackScope.Title of the stalled failback that is the reason, or ""
}

// The states of Health.
const (
	HealthOK       = "ok"
	HealthStarting = "starting"
	HealthDegraded = "degraded"
	HealthFailed   = "failed"
	HealthStopping = "stopping"
)

// Status is the state of the whole system.
type Status struct {
	Version   string    `json:"version"`
	Role      Role      `json:"role" enum:"all,gateway,provider"`
	Node      string    `json:"node,omitempty" doc:"name of this process in its certificate"`
	Started   time.Time `json:"started"`
	Now       time.Time `json:"now"`
	Data      string    `json:"data,omitempty" doc:"data directory"`
	Health    Health    `json:"health"`
	Addresses Addresses `json:"addresses"`
	Groups    []Group   `json:"groups"`
	Volumes   []Volume  `json:"volumes"`
	Disks     []Disk    `json:"disks"`
	Cluster   *Cluster  `json:"cluster,omitempty"`
	Outage    *Outage   `json:"outage,omitempty" doc:"present while the cluster does not answer; the disks are then listed as last seen, if at all"`
	Retired   bool      `json:"retired,omitempty" doc:"at a gateway: all its groups have moved for good, and its cluster has revoked it"`
	Link      *Link     `json:"link,omitempty" doc:"at a gateway: its link to the provider"`
	Alerts    []Alert   `json:"alerts" doc:"what is wrong now"`
	Store     *Store    `json:"store,omitempty" doc:"storage of this process's provider node"`

	ClusterNow time.Time `json:"cluster_now,omitzero" doc:"the present by the cluster's clock, which dates the recovery points"`

	OldestRelease string `json:"oldest_release,omitempty" doc:"the oldest release that can open the data directory"`

	FirstCopies *FirstCopies `json:"first_copies,omitempty" doc:"at a gateway, while a first copy or a first sync is running"`

	Conversion *Conversion `json:"conversion,omitempty" doc:"present while volumes of an earlier release lack keyed block hashes"`

	Appliance bool `json:"appliance,omitempty" doc:"the daemon runs on the appliance image, and offers the calls below /system"`

	Space []Space `json:"space,omitempty" doc:"the file systems to which this process writes"`

	Plans []PlanSummary `json:"plans,omitempty" doc:"at a provider: the recovery plans"`
	Pair  *Pair         `json:"pair,omitempty" doc:"at a gateway that belongs to a pair"`

	SiteRisk *Health `json:"site_risk,omitempty" doc:"at a provider: the loss of a source site would end the cluster's majority"`

	Situation *Situation `json:"situation,omitempty" doc:"absent during the start, and where there are only attached volumes and no plans"`

	Failbacks []FailbackRun `json:"failbacks,omitempty" doc:"the failbacks of VMs that are in progress"`

	UnprotectedVMs []UnprotectedVM `json:"unprotected_vms,omitempty" doc:"at a gateway that protects VMs of libvirt: the other VMs"`
}

// Conversion is the state of the conversion to keyed block hashes.
type Conversion struct {
	Volumes int    `json:"volumes" doc:"the number of volumes that are not converted yet"`
	Waits   string `json:"waits,omitempty" doc:"why the conversion does not continue at present"`
}

// Text describes the conversion in one line.
func (c Conversion) Text() string {
	volumes := english.Plural(c.Volumes, "volume", "")
	if c.Waits == "" {
		return "converting " + volumes + " to keyed block hashes in the background"
	}
	return "the conversion of " + volumes + " to keyed block hashes waits: " + c.Waits
}

// ClusterTime returns the time from which a relative time of a recovery point counts. It is the
// daemon's own clock if that of the cluster is unknown.
func (s Status) ClusterTime() time.Time {
	if s.ClusterNow.IsZero() {
		return s.Now
	}
	return s.ClusterNow
}

// Addresses are the addresses that a process listens on, with the actual ports. It is also the
// content of DATA/run/addresses.json.
type Addresses struct {
	Admin    string `json:"admin,omitempty" doc:"REST API, metrics and page, HOST:PORT"`
	Page     string `json:"page,omitempty" doc:"URL of the page at the admin port"`
	NBD      string `json:"nbd,omitempty" doc:"NBD server, HOST:PORT"`
	NBDTLS   string `json:"nbd_tls,omitempty" doc:"TLS at the NBD server: off, allow or require"`
	ISCSI    string `json:"iscsi,omitempty" doc:"iSCSI target, HOST:PORT"`
	Provider string `json:"provider,omitempty" doc:"provider port (Raft and RPC), HOST:PORT"`

	NBDListeners   string `json:"nbd_listeners,omitempty" doc:"all addresses of the NBD server, HOST:PORT and unix:/PATH, separated by commas"`
	ISCSIListeners string `json:"iscsi_listeners,omitempty" doc:"all addresses of the iSCSI target, separated by commas"`
	NBDCertified   bool   `json:"nbd_certified,omitempty" doc:"every NBD client has to show a certificate"`
}
