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
	RuleLag                = "lag"
	RuleLogBudget          = "log_budget"
	RuleReadOnly           = "read_only"
	RuleMismatch           = "verify_mismatch"
	RuleConflict           = "disk_conflict"
	RuleNodeDown           = api.FaultNodeDown
	RuleMajority           = api.FaultMajority
	RuleNodeFull           = api.FaultNodeFull
	RuleBucket             = api.FaultBucket
	RuleNodeLacks          = api.FaultNodeLacks
	RuleCapacity           = "capacity"
	RuleQuota              = "quota"
	RuleLockedQuota        = "lock_room"
	RuleCertificate        = "certificate"
	RuleScrambled          = "scrambled"
	RuleDuplicateInitiator = "initiator_name"
	RuleDiskFailed         = "disk_failed"
	RuleProviders          = "provider_unreachable"
	RuleGatewaySilent      = "gateway_silent"
	RuleHealth             = "health"
)

// clearFraction is the fraction of its limit to which a value must fall to resolve an alert. The gap prevents flapping.
const clearFraction = 0.9

// defaults are the rules before configuration. Rules with a limit of 0 watch a condition: any positive value is a
// fault.
var defaults = []Rule{
	{RuleLag, "warning", 300, 0, "seconds", 30 * time.Second, "age of the oldest write that is not committed, against the recovery point objective (rpo) if one is set", ""},
	{RuleLogBudget, "warning", 0.8, 0, "of the log", 30 * time.Second, "how full the write log is", ""},
	{RuleReadOnly, "error", 0, 0, "", 0, "the group refuses writes, or its replication stands still", ""},
	{RuleMismatch, "error", 0, 0, "", 0, "gateway and provider differ in the content of a point, or a replica is damaged", ""},
	{RuleConflict, "error", 0, 0, "", 0, "a disk was changed by somebody else", ""},
	{RuleNodeDown, "warning", 0, 0, "", 30 * time.Second, "a provider node does not answer", ""},
	{RuleMajority, "error", 0, 0, "", 30 * time.Second, "too few provider nodes answer to commit points", ""},
	{RuleNodeFull, "error", 0, 0, "", 30 * time.Second, "the disk of a provider node is full: new points have a copy less", ""},
	{RuleBucket, "warning", 0, 0, "", time.Minute, "a provider node can not use the bucket", ""},
	{RuleNodeLacks, "warning", 0, 0, "", time.Minute, "a provider node lacks points that it should store", ""},
	{RuleCapacity, "warning", 0.9, 0, "of the file system", time.Minute, "how full the file system of the data folder is", ""},
	{RuleQuota, "warning", 0.9, 0, "of the quota", 30 * time.Second, "how much of its quota at the provider a group's points take", ""},
	{RuleLockedQuota, "warning", 0.7, 0, "of the quota", 30 * time.Second, "how much of its quota a locked group takes, which deleting can not relieve", ""},
	{RuleCertificate, "warning", -14, 0, "days", 0, "a certificate ends: days from its end on, so -14 is two weeks before it", ""},
	{RuleScrambled, "error", 64 << 20, 0, "bytes in 5 minutes", 0,
		"content that could be compressed was overwritten by content that can not: what malware that encrypts does", ""},
	{RuleDuplicateInitiator, "error", 0, 0, "", 0, "two machines with one initiator name use a volume, and the gateway takes them for one", ""},
	{RuleDiskFailed, "error", 0, 0, "", 0, "a disk can not be written", ""},
	{RuleProviders, "error", 0, 0, "", 20 * time.Second, "no provider node answers: new writes have no second copy", ""},
	{RuleGatewaySilent, "error", 0, 0, "", 25 * time.Second, "a gateway is not heard by the cluster, or has been stopped for a day", ""},
	{RuleHealth, "warning", 0, 0, "", time.Minute, "the state is not ok, and no other rule says why", ""},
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
