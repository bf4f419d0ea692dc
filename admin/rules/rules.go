package rules

import (
	"slices"
	"time"
)

// Rule defines a condition that raises an alert.
type Rule struct {
	Name    string
	Level   string  // "warning" or "error"
	Limit   float64 // 0 for a rule that watches a condition: any positive value is a fault
	Unit    string
	For     time.Duration // how long the value must exceed Limit before the alert fires
	Subject Subject       // zero if the alerts belong to no group
	About   string
	Runbook string // the page of the manual that says what to do

	Fraction      bool     // the limit lies between 0 and 1
	Judged        bool     // the problems in a group's recovery status raise the alerts, without further code
	NeedsCluster  bool     // the alerts do not resolve while the cluster is unreachable
	AboutRecovery bool     // the alerts must not hide a fault of a component
	Consequences  []string // the rules that the same cause makes fire, so that one banner reports them all
}

// Subject is the kind of object that the alerts of a rule name.
type Subject int

// The subjects that belong to a group.
const (
	Group Subject = iota + 1
	Volume
	Disk
)

// Named returns the rule with the given name, or the zero Rule.
func Named(name string) Rule {
	if i := slices.IndexFunc(All, func(r Rule) bool { return r.Name == name }); i >= 0 {
		return All[i]
	}
	return Rule{}
}

// All lists the rules before configuration. Callers must not modify it.
var All = []Rule{
	{
		Name:          "lag",
		Level:         "warning",
		Limit:         300,
		Unit:          "seconds",
		For:           30 * time.Second,
		Subject:       Group,
		AboutRecovery: true,
		About:         "the age of the oldest uncommitted write; the limit is the group's RPO, if it has one",
		Runbook:       "guide/troubleshooting.md#lag-grows",
		Consequences:  []string{"log_budget"},
	},
	{
		Name:     "log_budget",
		Level:    "warning",
		Limit:    0.8,
		Unit:     "of the log",
		Fraction: true,
		For:      30 * time.Second,
		Subject:  Group,
		About:    "how full the write log is",
		Runbook:  "guide/troubleshooting.md#lag-grows",
	},
	{
		Name:         "read_only",
		Level:        "error",
		Subject:      Group,
		Runbook:      "guide/troubleshooting.md#a-group-that-is-read-only",
		About:        "a group refuses writes, or its replication is waiting for an operator",
		Consequences: []string{"unprotected", "lag", "log_budget"},
	},
	{
		Name:    "verify_mismatch",
		Level:   "error",
		Subject: Volume,
		Runbook: "runbooks/damaged-data.md",
		About:   "the gateway and the provider differ at a recovery point, or a replica is damaged",
	},
	{
		Name:         "disk_conflict",
		Level:        "error",
		Subject:      Disk,
		NeedsCluster: true,
		Runbook:      "runbooks/damaged-data.md#a-standby-disk-differs",
		About:        "a standby disk was changed by another program",
	},
	{
		Name:         "node_down",
		Level:        "warning",
		For:          30 * time.Second,
		NeedsCluster: true,
		Runbook:      "runbooks/node-failures.md#a-node-or-its-disk-is-lost",
		About:        "a provider node is unreachable",
		Consequences: []string{"disk_failed"},
	},
	{
		Name:         "majority",
		Level:        "error",
		For:          30 * time.Second,
		NeedsCluster: true,
		Runbook:      "runbooks/node-failures.md#the-majority-is-lost",
		About:        "too few provider nodes are online to commit recovery points",
		Consequences: []string{"node_down", "disk_failed", "lag", "log_budget", "witness_unreachable"},
	},
	{
		Name:         "node_full",
		Level:        "error",
		For:          30 * time.Second,
		NeedsCluster: true,
		Runbook:      "runbooks/disk-full.md#a-nodes-disk-is-full",
		About:        "a provider node's disk is full, so new recovery points have one copy fewer",
		Consequences: []string{"capacity", "node_lacks", "lag", "log_budget"},
	},
	{
		Name:         "bucket",
		Level:        "warning",
		For:          time.Minute,
		NeedsCluster: true,
		Runbook:      "runbooks/node-failures.md#the-bucket-is-unreachable-or-lost",
		About:        "a provider node cannot use the bucket",
	},
	{
		Name:         "node_lacks",
		Level:        "warning",
		For:          time.Minute,
		NeedsCluster: true,
		Runbook:      "runbooks/node-failures.md#a-node-lacks-points",
		About:        "a provider node lacks recovery points that it should store",
	},
	{
		Name:     "capacity",
		Level:    "warning",
		Limit:    0.9,
		Unit:     "of the file system",
		Fraction: true,
		For:      time.Minute,
		Runbook:  "runbooks/disk-full.md",
		About:    "how full a file system is to which the daemon writes",
	},
	{
		Name:         "quota",
		Level:        "warning",
		Limit:        0.9,
		Unit:         "of the quota",
		Fraction:     true,
		For:          30 * time.Second,
		Subject:      Group,
		NeedsCluster: true,
		About:        "how much of its quota a group uses",
		Runbook:      "runbooks/disk-full.md#a-group-is-at-its-quota",
		Consequences: []string{"lock_room", "lag", "log_budget"},
	},
	{
		Name:         "lock_room",
		Level:        "warning",
		Limit:        0.7,
		Unit:         "of the quota",
		Fraction:     true,
		For:          30 * time.Second,
		Subject:      Group,
		NeedsCluster: true,
		About:        "how much of its quota a locked group uses; it cannot free space by deleting points",
		Runbook:      "runbooks/disk-full.md#a-group-is-at-its-quota",
	},
	{
		Name:         "certificate",
		Level:        "warning",
		Limit:        -14,
		Unit:         "days",
		Runbook:      "runbooks/certificate-expired.md",
		About:        "days since a certificate expired; -14 is two weeks before it expires",
		Consequences: []string{"provider_unreachable", "lag", "log_budget"},
	},
	{
		Name:    "scrambled",
		Level:   "error",
		Limit:   64 << 20,
		Unit:    "bytes in 5 minutes",
		Subject: Volume,
		Runbook: "runbooks/ransomware.md",
		About:   "compressible data was overwritten with incompressible data, as ransomware does",
	},
	{
		Name:          "deletion_refused",
		Level:         "error",
		Subject:       Group,
		Judged:        true,
		NeedsCluster:  true,
		AboutRecovery: true,
		Runbook:       "runbooks/ransomware.md#a-deletion-was-refused",
		About:         "in the last 24 hours, a gateway has tried to delete recovery points that the minimum retention keeps",
	},
	{
		Name:          "journal_shortened",
		Level:         "warning",
		For:           time.Minute,
		Subject:       Group,
		Judged:        true,
		NeedsCluster:  true,
		AboutRecovery: true,
		Runbook:       "runbooks/journal-shortened.md",
		About:         "a group's journal is shorter than its retention rule, because a part of it was removed early",
	},
	{
		Name:    "initiator_name",
		Level:   "error",
		Runbook: "guide/attach.md#one-writer-at-a-time",
		About:   "two hosts use a volume under one initiator name, so the gateway cannot tell them apart",
	},
	{
		Name:    "access_unconfirmed",
		Level:   "warning",
		Runbook: "guide/upgrade.md#restrict-the-volumes-that-were-open",
		About:   "a volume is open as it was before the upgrade, and its access rules have not been narrowed or confirmed",
	},
	{
		Name:    "conversion_waits",
		Level:   "warning",
		For:     7 * 24 * time.Hour,
		Runbook: "guide/upgrade.md#wait-for-the-conversion",
		About:   "the conversion of volumes to keyed block hashes cannot continue",
	},
	// A disk that cannot be opened when it is added is removed within seconds, and its command
	// reports that.
	{
		Name:         "disk_failed",
		Level:        "error",
		For:          10 * time.Second,
		Subject:      Disk,
		NeedsCluster: true,
		About:        "a standby disk cannot be written",
		Runbook:      "runbooks/disk-full.md#a-standby-disk-cannot-be-written",
	},
	{
		Name:         "provider_unreachable",
		Level:        "error",
		For:          20 * time.Second,
		Subject:      Group,
		Runbook:      "runbooks/outage.md",
		About:        "no provider node is reachable, so new writes have no second copy",
		Consequences: []string{"lag", "log_budget", "schedule_failed", "witness_unreachable"},
	},
	{
		Name:         "gateway_silent",
		Level:        "error",
		For:          25 * time.Second,
		Subject:      Group,
		NeedsCluster: true,
		Runbook:      "runbooks/site-lost.md",
		About:        "a gateway is unreachable, or has been stopped for a day",
		Consequences: []string{"lag", "plan_not_ready"},
	},
	{
		Name:         "machine",
		Level:        "warning",
		For:          time.Minute,
		Subject:      Group,
		Judged:       true,
		Runbook:      "guide/protect.md#when-there-is-no-new-recovery-point",
		About:        "the rounds of a protected machine fail, its protector is unreachable or reports a problem, or its restore was interrupted; or a machine or group could not fail back",
		Consequences: []string{"lag"},
	},
	// A live migration and a failback each have two copies for some seconds.
	{
		Name:          "two_copies",
		Level:         "error",
		For:           15 * time.Second,
		Subject:       Group,
		Judged:        true,
		NeedsCluster:  true,
		AboutRecovery: true,
		About:         "a copy of a machine is running or paused outside its live place",
		Runbook:       "runbooks/two-copies.md",
		Consequences:  []string{"unprotected", "plan_not_ready"},
	},
	{
		Name:          "site_majority",
		Level:         "warning",
		For:           5 * time.Minute,
		NeedsCluster:  true,
		AboutRecovery: true,
		About:         "the loss of the source site would end the cluster's majority",
		Runbook:       "runbooks/plan-alerts.md#the-majority-depends-on-the-source-site",
		Consequences:  []string{"plan_not_ready"},
	},
	{
		Name:          "unprotected",
		Level:         "warning",
		For:           5 * time.Minute,
		Subject:       Group,
		Judged:        true,
		AboutRecovery: true,
		Runbook:       "runbooks/unprotected.md",
		About:         "a group was cut over or failed over and is not protected again, is not replicated, or is in a first sync",
		Consequences:  []string{"plan_not_ready"},
	},
	{
		Name:          "standby_missing",
		Level:         "warning",
		For:           5 * time.Minute,
		Subject:       Group,
		Judged:        true,
		NeedsCluster:  true,
		AboutRecovery: true,
		About:         "a volume that should have a standby disk has none",
		Runbook:       "runbooks/unprotected.md#a-volume-has-no-standby-disk",
	},
	{
		Name:          "schedule_failed",
		Level:         "warning",
		For:           5 * time.Minute,
		Subject:       Group,
		AboutRecovery: true,
		Runbook:       "guide/points.md#a-schedule-fails",
		About:         "a snapshot schedule cannot create its snapshot",
	},
	{
		Name:    "scrub_overdue",
		Level:   "warning",
		For:     10 * time.Minute,
		Runbook: "guide/disks.md#scrub",
		About:   "a scheduled scrub has failed, or has not finished within scrub_every",
	},
	{
		Name:          "unplanned",
		Level:         "warning",
		For:           5 * time.Minute,
		Subject:       Group,
		Judged:        true,
		NeedsCluster:  true,
		AboutRecovery: true,
		Runbook:       "runbooks/plan-alerts.md#a-machine-is-in-no-plan",
		About:         "there are recovery plans, and a protected machine is in none of them",
	},
	{
		Name:          "plan_not_ready",
		Level:         "warning",
		AboutRecovery: true,
		Runbook:       "runbooks/plan-alerts.md#a-plan-is-not-ready",
		About:         "the latest check of a recovery plan has found a problem",
	},
	{
		Name:          "drill_failed",
		Level:         "error",
		AboutRecovery: true,
		Runbook:       "runbooks/plan-alerts.md#a-drill-has-failed",
		About:         "the last drill of a recovery plan has failed, or has missed its objective",
	},
	{
		Name:    "drill_overdue",
		Level:   "warning",
		Limit:   3600,
		Unit:    "seconds",
		Runbook: "runbooks/plan-alerts.md#a-drill-is-overdue",
		About:   "how long a scheduled drill has been due without starting",
	},
	{
		Name:    "not_paired",
		Level:   "warning",
		For:     time.Minute,
		Runbook: "runbooks/pair.md#the-gateways-are-not-in-sync",
		About:   "the secondary of a pair is missing or catching up, so it cannot take over",
	},
	{
		Name:    "witness_unreachable",
		Level:   "warning",
		For:     time.Minute,
		Runbook: "runbooks/pair.md#the-witness-is-unreachable",
		About:   "a gateway of a pair cannot reach the provider, which has to allow a takeover",
	},
	{
		Name:    "pair_differs",
		Level:   "error",
		Runbook: "runbooks/pair.md#the-copies-differ",
		About:   "the copies of the two gateways of a pair differ",
	},
	{
		Name:    "pair_settings",
		Level:   "warning",
		For:     time.Minute,
		Runbook: "runbooks/pair.md#the-settings-differ",
		About:   "the gateways of a pair have different settings or hooks, or a host does not use the service address",
	},
	{
		Name:    "health",
		Level:   "warning",
		For:     time.Minute,
		Subject: Group,
		Runbook: "runbooks/README.md#by-symptom",
		About:   "the state is not ok, and no other rule reports the cause",
	},
}
