package api

import "github.com/weirstor/weir/admin/rules"

// The names of the alert rules. The rules about provider nodes are named by the kinds of a
// ClusterFault.
const (
	RuleLag                = "lag"
	RuleLogBudget          = "log_budget"
	RuleReadOnly           = "read_only"
	RuleMismatch           = "verify_mismatch"
	RuleConflict           = "disk_conflict"
	RuleCapacity           = "capacity"
	RuleQuota              = "quota"
	RuleLockedQuota        = "lock_room"
	RuleDeletionRefused    = "deletion_refused"
	RuleJournalShortened   = "journal_shortened"
	RuleCertificate        = "certificate"
	RuleScrambled          = "scrambled"
	RuleDuplicateInitiator = "initiator_name"
	RuleAccessUnconfirmed  = "access_unconfirmed"
	RuleConversionWaits    = "conversion_waits"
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
	RuleUnplanned          = "unplanned"
	RulePlanNotReady       = "plan_not_ready"
	RuleDrillFailed        = "drill_failed"
	RuleDrillOverdue       = "drill_overdue"
	RuleNotPaired          = "not_paired"
	RuleWitness            = "witness_unreachable"
	RulePairDiffers        = "pair_differs"
	RulePairSettings       = "pair_settings"
	RuleHealth             = "health"
)

// RunbookOf returns the page of the manual that says what to do when a rule fires, relative to
// ManualPath. It returns "" for an unknown rule.
func RunbookOf(rule string) string { return rules.Named(rule).Runbook }

// ManualPath is where the admin port serves the manual.
const ManualPath = "/manual/"

// ManualHint tells the reader of a message where to find a runbook.
const ManualHint = "runbooks are under " + ManualPath + " on the admin port, and in /usr/share/doc/weir"
