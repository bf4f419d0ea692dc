package api

// The names of the alert rules. The rules about provider nodes are named by the kinds of a ClusterFault.
const (
	RuleLag                = "lag"
	RuleLogBudget          = "log_budget"
	RuleReadOnly           = "read_only"
	RuleMismatch           = "verify_mismatch"
	RuleConflict           = "disk_conflict"
	RuleCapacity           = "capacity"
	RuleQuota              = "quota"
	RuleLockedQuota        = "lock_room"
	RuleCertificate        = "certificate"
	RuleScrambled          = "scrambled"
	RuleDuplicateInitiator = "initiator_name"
	RuleDiskFailed         = "disk_failed"
	RuleProviders          = "provider_unreachable"
	RuleGatewaySilent      = "gateway_silent"
	RuleMachine            = "machine"
	RuleTwoCopies          = "two_copies"
	RuleSiteMajority       = "site_majority"
	RuleUnprotected        = "unprotected"
	RuleStandbyMissing     = "standby_missing"
	RuleSchedule           = "schedule_failed"
	RuleScrubOverdue       = "scrub_overdue"
	RulePlanNotReady       = "plan_not_ready"
	RuleDrillFailed        = "drill_failed"
	RuleDrillOverdue       = "drill_overdue"
	RuleNotPaired          = "not_paired"
	RuleWitness            = "witness_unreachable"
	RulePairDiffers        = "pair_differs"
	RulePairSettings       = "pair_settings"
	RuleHealth             = "health"
)

var runbooks = map[string]string{
	RuleLag:                "guide/troubleshooting.md#lag-grows",
	RuleLogBudget:          "guide/troubleshooting.md#lag-grows",
	RuleReadOnly:           "guide/troubleshooting.md#a-group-that-is-read-only",
	RuleMismatch:           "runbooks/damaged-data.md",
	RuleConflict:           "runbooks/damaged-data.md#a-standby-disk-differs",
	FaultNodeDown:          "runbooks/node-failures.md#a-node-or-its-disk-is-lost",
	FaultMajority:          "runbooks/node-failures.md#the-majority-is-lost",
	FaultNodeFull:          "runbooks/disk-full.md#a-nodes-disk-is-full",
	FaultBucket:            "runbooks/node-failures.md#the-bucket-is-unreachable-or-lost",
	FaultNodeLacks:         "runbooks/node-failures.md#a-node-lacks-points",
	RuleCapacity:           "runbooks/disk-full.md",
	RuleQuota:              "runbooks/disk-full.md#a-group-is-at-its-quota",
	RuleLockedQuota:        "runbooks/disk-full.md#a-group-is-at-its-quota",
	RuleCertificate:        "runbooks/certificate-expired.md",
	RuleScrambled:          "runbooks/ransomware.md",
	RuleDuplicateInitiator: "guide/attach.md#one-writer-at-a-time",
	RuleDiskFailed:         "runbooks/disk-full.md#a-standby-disk-cannot-be-written",
	RuleProviders:          "runbooks/outage.md",
	RuleGatewaySilent:      "runbooks/site-lost.md",
	RuleMachine:            "guide/protect.md#when-there-is-no-new-recovery-point",
	RuleTwoCopies:          "runbooks/two-copies.md",
	RuleSiteMajority:       "runbooks/plan-alerts.md#the-majority-depends-on-the-source-site",
	RuleUnprotected:        "runbooks/unprotected.md",
	RuleStandbyMissing:     "runbooks/unprotected.md#a-volume-has-no-standby-disk",
	RuleSchedule:           "guide/points.md#a-schedule-fails",
	RuleScrubOverdue:       "guide/disks.md#scrub",
	RulePlanNotReady:       "runbooks/plan-alerts.md#a-plan-is-not-ready",
	RuleDrillFailed:        "runbooks/plan-alerts.md#a-drill-has-failed",
	RuleDrillOverdue:       "runbooks/plan-alerts.md#a-drill-is-overdue",
	RuleNotPaired:          "runbooks/pair.md#the-gateways-are-not-in-sync",
	RuleWitness:            "runbooks/pair.md#the-witness-is-unreachable",
	RulePairDiffers:        "runbooks/pair.md#the-copies-differ",
	RulePairSettings:       "runbooks/pair.md#the-settings-differ",
	RuleHealth:             "runbooks/README.md#by-symptom",
}

// RunbookOf returns the page of the manual that says what to do when a rule fires, relative to ManualPath. It returns "" for an
// unknown rule.
func RunbookOf(rule string) string { return runbooks[rule] }

// ManualPath is where the admin port serves the manual.
const ManualPath = "/manual/"

// ManualHint tells the reader of a message where to find a runbook.
const ManualHint = "runbooks are under " + ManualPath + " on the admin port, and in /usr/share/doc/weir"
