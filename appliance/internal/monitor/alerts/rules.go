package alerts

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// Rule defines a condition that raises an alert.
type Rule struct {
	Name  string
	Level string // "warning" or "error"
	Limit float64
	Clear float64 // a firing alert can resolve at or below this value
	Unit  string
	For   time.Duration // how long the value must exceed Limit before the alert fires
	About string

	// Alias is a second name under which the rule's alerts reach receivers and metrics, and by which they can be silenced.
	Alias string
}

// The names of the rules.
const (
	RuleLag                = api.RuleLag
	RuleLogBudget          = api.RuleLogBudget
	RuleReadOnly           = api.RuleReadOnly
	RuleMismatch           = api.RuleMismatch
	RuleConflict           = api.RuleConflict
	RuleNodeDown           = api.FaultNodeDown
	RuleMajority           = api.FaultMajority
	RuleNodeFull           = api.FaultNodeFull
	RuleBucket             = api.FaultBucket
	RuleNodeLacks          = api.FaultNodeLacks
	RuleCapacity           = api.RuleCapacity
	RuleQuota              = api.RuleQuota
	RuleLockedQuota        = api.RuleLockedQuota
	RuleCertificate        = api.RuleCertificate
	RuleScrambled          = api.RuleScrambled
	RuleDuplicateInitiator = api.RuleDuplicateInitiator
	RuleDiskFailed         = api.RuleDiskFailed
	RuleProviders          = api.RuleProviders
	RuleGatewaySilent      = api.RuleGatewaySilent
	RuleMachine            = api.RuleMachine
	RuleUnprotected        = api.RuleUnprotected
	RuleStandbyMissing     = api.RuleStandbyMissing
	RuleSchedule           = api.RuleSchedule
	RuleHealth             = api.RuleHealth
)

// clearFraction is the fraction of its limit to which a value must fall to resolve an alert. The gap prevents flapping.
const clearFraction = 0.9

// defaults are the rules before configuration. Rules with a limit of 0 watch a condition: any positive value is a
// fault.
var defaults = []Rule{
	{RuleLag, "warning", api.DefaultLagLimit.Seconds(), 0, "seconds", 30 * time.Second, "the age of the oldest uncommitted write; the limit is the group's RPO, if it has one", ""},
	{RuleLogBudget, "warning", 0.8, 0, "of the log", 30 * time.Second, "how full the write log is", ""},
	{RuleReadOnly, "error", 0, 0, "", 0, "a group refuses writes, or its replication is waiting for an operator", ""},
	{RuleMismatch, "error", 0, 0, "", 0, "the gateway and the provider differ at a recovery point, or a replica is damaged", ""},
	{RuleConflict, "error", 0, 0, "", 0, "a standby disk was changed by another program", ""},
	{RuleNodeDown, "warning", 0, 0, "", 30 * time.Second, "a provider node is unreachable", ""},
	{RuleMajority, "error", 0, 0, "", 30 * time.Second, "too few provider nodes are online to commit recovery points", ""},
	{RuleNodeFull, "error", 0, 0, "", 30 * time.Second, "a provider node's disk is full, so new recovery points have one copy fewer", ""},
	{RuleBucket, "warning", 0, 0, "", time.Minute, "a provider node cannot use the bucket", ""},
	{RuleNodeLacks, "warning", 0, 0, "", time.Minute, "a provider node lacks recovery points that it should store", ""},
	{RuleCapacity, "warning", 0.9, 0, "of the file system", time.Minute, "how full the file system of the data directory is", ""},
	{RuleQuota, "warning", 0.9, 0, "of the quota", 30 * time.Second, "how much of its quota a group uses", ""},
	{RuleLockedQuota, "warning", 0.7, 0, "of the quota", 30 * time.Second, "how much of its quota a locked group uses; it cannot free space by deleting points", ""},
	{RuleCertificate, "warning", -14, 0, "days", 0, "days since a certificate expired; -14 is two weeks before it expires", ""},
	{RuleScrambled, "error", 64 << 20, 0, "bytes in 5 minutes", 0,
		"compressible data was overwritten with incompressible data, as ransomware does", ""},
	{RuleDuplicateInitiator, "error", 0, 0, "", 0, "two hosts use a volume under one initiator name, so the gateway cannot tell them apart", ""},
	// A disk that cannot be opened when it is added is removed within seconds, and its command reports that.
	{RuleDiskFailed, "error", 0, 0, "", 10 * time.Second, "a standby disk cannot be written", ""},
	{RuleProviders, "error", 0, 0, "", 20 * time.Second, "no provider node is reachable, so new writes have no second copy", ""},
	{RuleGatewaySilent, "error", 0, 0, "", 25 * time.Second, "a gateway is unreachable, or has been stopped for a day", ""},
	{RuleMachine, "warning", 0, 0, "", time.Minute, "the rounds of a protected machine fail, its protector is unreachable, or it reports a problem", ""},
	// A live migration and a failback each have two copies for some seconds.
	{api.RuleTwoCopies, "error", 0, 0, "", 15 * time.Second, "a copy of a machine is running or paused outside its live place", ""},
	{api.RuleSiteMajority, "warning", 0, 0, "", 5 * time.Minute, "the loss of the source site would end the cluster's majority", ""},
	{RuleUnprotected, "warning", 0, 0, "", 5 * time.Minute, "a group was cut over or failed over and is not protected again, is not replicated, or is in a first sync", ""},
	{RuleStandbyMissing, "warning", 0, 0, "", 5 * time.Minute, "a volume that should have a standby disk has none", ""},
	{RuleSchedule, "warning", 0, 0, "", 5 * time.Minute, "a snapshot schedule cannot create its snapshot", ""},
	{api.RuleScrubOverdue, "warning", 0, 0, "", 10 * time.Minute, "a scheduled scrub has failed, or has not finished within scrub_every", ""},
	{api.RulePlanNotReady, "warning", 0, 0, "", 0, "the latest check of a recovery plan has found a problem", ""},
	{api.RuleDrillFailed, "error", 0, 0, "", 0, "the last drill of a recovery plan has failed, or has missed its objective", ""},
	{api.RuleDrillOverdue, "warning", 3600, 0, "seconds", 0, "how long a scheduled drill has been due without starting", ""},
	{api.RuleNotPaired, "warning", 0, 0, "", time.Minute, "the secondary of a pair is missing or catching up, so it cannot take over", ""},
	{api.RuleWitness, "warning", 0, 0, "", time.Minute, "a gateway of a pair cannot reach the provider, which has to allow a takeover", ""},
	{api.RulePairDiffers, "error", 0, 0, "", 0, "the copies of the two gateways of a pair differ", ""},
	{api.RulePairSettings, "warning", 0, 0, "", time.Minute, "the gateways of a pair have different settings or hooks, or a host does not use the service address", ""},
	{RuleHealth, "warning", 0, 0, "", time.Minute, "the state is not ok, and no other rule reports the cause", ""},
}

// Rules returns the default rules with the configuration applied. A positive rpo is the limit of RuleLag, unless the
// configuration sets one.
func Rules(c config.Alerts, rpo time.Duration) ([]Rule, error) {
	for name := range c.Rules {
		if err := name.Check(); err != nil {
			return nil, err
		}
	}
	var out []Rule
	for _, r := range defaults {
		if r.Name == RuleLag && rpo > 0 {
			r.Limit = rpo.Seconds()
		}
		set, own := c.Rules[config.RuleName(r.Name)]
		if !own && r.Name == RuleDiskFailed {
			// A configuration that does not name this rule may be written for 0.1.0, where disk_conflict covers failed disks too.
			set, r.Alias = c.Rules[RuleConflict], RuleConflict
		}
		if set.Off {
			continue
		}
		if set.Limit != nil {
			r.Limit = *set.Limit
		}
		if set.For != nil {
			r.For = time.Duration(*set.For)
		}
		r.Clear = r.Limit * clearFraction
		if r.Limit <= 0 {
			r.Clear = r.Limit
		}
		out = append(out, r)
	}
	return out, nil
}
