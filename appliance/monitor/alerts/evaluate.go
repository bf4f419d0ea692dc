package alerts

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/target/shell"
)

// Facts is the state of the system at one moment, as input for Evaluate.
type Facts struct {
	Now          time.Time
	Status       api.Status
	Relayed      []Relayed
	Lag          map[string]api.Lag // by group
	Mismatch     map[string]string  // description of a content mismatch, by group or node
	Scrubs       map[string]string  // why a scheduled scrub is overdue, by what it reads
	Certificates map[string]time.Time
	Scrambled    map[string]Rise       // by volume
	Twins        map[string]string     // machines that share an initiator name, by that name and volume
	Unconfirmed  map[string]api.Health // the volumes that are still as open as before the upgrade
	StoreAction  string                // how to free space in the store of this process's node; empty if it has none
}

// Evaluate returns the observations of all rules for f.
func Evaluate(f *Facts) (out []Observation) {
	see := func(rule, subject string, value float64, action, format string, args ...any) {
		out = append(out, newObservation(rule, subject, value, fmt.Sprintf(format, args...), action))
	}

	for _, g := range f.Status.Groups {
		observeGroup(f, g, see)
		out = append(out, slices.Concat(observeLock(g), observeRecovery(g))...)
	}

	for _, d := range f.Status.Disks {
		if h := d.Health(); h.State != api.HealthOK {
			see(h.Rule, d.Place, 1, h.Action, "%s", h.Reason)
		} else if d.State == api.DiskUnknown {
			out = append(out, unknownValue(api.RuleConflict, d.Place), unknownValue(api.RuleDiskFailed, d.Place))
		}
	}

	if c := f.Status.Cluster; c != nil {
		out = append(out, observeNodes(c)...)
	}

	out = append(out, observeDisks(&f.Status, f.StoreAction)...)

	for file, end := range f.Certificates {
		verb := "expires"
		if end.Before(f.Now) {
			verb = "expired"
		}
		see(api.RuleCertificate, file, f.Now.Sub(end).Hours()/24, api.Step("to renew it", "weir cert renew"), "certificate %s %s at %s", file, verb,
			api.TimeText(end))
	}

	for what, text := range f.Mismatch {
		see(api.RuleMismatch, what, 1, api.Steps(api.Step("to list the ranges that differ", "weir verify"), api.Step("to repair the provider's copies", "weir scrub")), "%s", text)
	}

	for what, text := range f.Twins {
		see(api.RuleDuplicateInitiator, what, 1, "give each host its own initiator name, then log in again; on Linux the name is in /etc/iscsi/initiatorname.iscsi", "%s", text)
	}

	for volume, r := range f.Scrambled {
		see(api.RuleScrambled, volume, r.bytes(), r.action(volume), "%s", r.text(volume))
	}

	out = slices.Concat(out, observeProviders(&f.Status), observeGateways(f.Status.Groups, f.Status.Plans), observePair(f.Status.Pair))
	if h := f.Status.SiteRisk; h != nil {
		see(h.Rule, "cluster", 1, h.Action, "%s", h.Reason)
	}

	health := observeGroupHealth(&f.Status, out)
	if len(health) == 0 {
		health = append(health, observeHealth(&f.Status, out))
	}

	for what, why := range f.Scrubs { // they explain no degraded health
		see(api.RuleScrubOverdue, what, 1, "remove the cause, or raise the setting scrub_every", "the scrub of %s is overdue, so damage may go unnoticed: %s", what, why)
	}

	for volume, h := range f.Unconfirmed { // nor do these
		see(api.RuleAccessUnconfirmed, volume, 1, h.Action, "%s", h.Reason)
	}

	if c := f.Status.Conversion; c != nil && c.Waits != "" { // nor does this
		see(api.RuleConversionWaits, "cluster", 1, "remove the cause; the conversion then continues by itself", "%s", c.Text())
	}

	return slices.Concat(out, health, ObservePlans(&f.Status)) // a plan's alert explains no degraded health
}

// MarkClearing marks the alerts of st whose cause has ended, because an alert outlasts its cause by
// ClearFor. f supplies the facts that a status lacks.
func MarkClearing(st *api.Status, f Facts) {
	f.Status = *st
	seen := Evaluate(&f)
	for _, r := range f.Relayed {
		seen = append(seen, r.Observation)
	}
	for i, a := range st.Alerts {
		st.Alerts[i].Clearing = !slices.ContainsFunc(seen, func(o Observation) bool {
			return o.Rule == a.Rule && (o.Subject == a.Subject || o.Subject == "") && (math.IsNaN(o.Value) || o.Value > clearLevel(a.Limit))
		})
	}
}

func observeGroup(f *Facts, g api.Group, see func(rule, subject string, value float64, action, format string, args ...any)) {
	if l, ok := f.Lag[g.Name]; ok && l.Bottleneck != api.LagOff {
		see(api.RuleLag, g.Name, l.LagSeconds, l.Action, "group %s is %s behind: %s", g.Name, api.Age(l.LagSeconds), l.Reason)
	}

	if b := g.Log.BudgetBytes; b > 0 {
		see(api.RuleLogBudget, g.Name, float64(g.Log.UsedBytes)/float64(b),
			api.Step("a larger --log-budget gives more time; to see what slows replication down", "weir group lag "+shell.Word(g.Name)),
			"the write log of group %s holds %s of %s", g.Name, humanize.IBytes(uint64(g.Log.UsedBytes)), humanize.IBytes(uint64(b)))
	}

	if q := g.Quota; q != nil && q.Bytes > 0 {
		see(api.RuleQuota, g.Name, float64(q.Held)/float64(q.Bytes), api.QuotaAction(g.FullName()),
			"group %s uses %s of its quota of %s", g.Name, humanize.IBytes(uint64(q.Held)), humanize.IBytes(uint64(q.Bytes)))
	}

	if failing := g.FailingSchedules; len(failing) > 0 {
		see(api.RuleSchedule, g.Name, 1, api.Step("remove the cause; the gateway retries automatically. To see all schedules of the group", "weir snapshot schedule list --group "+shell.Word(g.Name)),
			"schedule %s of group %s cannot create its snapshot: %s", failing[0].Name, g.Name, failing[0].Error)
	}

	// A group whose certificate is invalid is stopped and cut off, but accepts writes.
	// api.RuleProviders reports it.
	stopped := g.Replication == "blocked" || g.Replication == "fenced" || g.Replication == "stopped" && !g.CutOff

	// After a live migration, the old gateway deletes its fenced copy within seconds.
	// api.RuleHealth reports one that stays.
	migrated := g.Protection != nil && g.Protection.Kind == api.SourceVM && g.Protection.State == api.ProtectionPromoted && g.Elsewhere == nil
	see(api.RuleReadOnly, g.Name, boolValue((stopped || len(g.Choices) > 0) && !g.Moved && !migrated),
		cmp.Or(g.Health.Action, api.Step("to see what you can decide", "weir group show "+shell.Word(g.Name))),
		"group %s: %s", g.Name, cmp.Or(g.Health.Reason, g.Error, "replication is "+g.Replication))
}

// observeRecovery observes the problems of a group and its machine, with one observation for each
// rule.
func observeRecovery(g api.Group) (out []Observation) {
	r, subject := g.Recovery, g.FullName()
	for _, p := range r.Problems {
		switch i := slices.IndexFunc(out, func(o Observation) bool { return o.Rule == p.Rule }); {
		case !rules.Named(p.Rule).Judged || p.Severity == api.SeverityNotice:
		case p.Rule == api.RuleUnprotected && g.Replication == "fenced" && !g.Moved: // RuleReadOnly reports the failover
		case i >= 0:
			out[i].Text += "; " + cmp.Or(p.Cause, p.Text)
		default:
			out = append(out, newObservation(p.Rule, subject, 1, p.Text, p.Action))
		}
	}

	if r.State == api.RecoveryUnknown || r.State == "" || r.StandbyUnknown || r.Rule == api.RuleReadOnly { // these two could not be checked
		out = append(out, unknownValue(api.RuleUnprotected, subject), unknownValue(api.RuleStandbyMissing, subject))
	}

	switch {
	case !g.Awaited():
	case g.LagUnknown:
		out = append(out, unknownValue(api.RuleLag, subject))
	default:
		out = append(out, newObservation(api.RuleLag, subject, g.LagSeconds, fmt.Sprintf("group %s is %s behind", subject, api.Age(g.LagSeconds)),
			api.Step("to see what slows it down, run on "+g.Gateway.Name, "weir group lag "+shell.Word(g.Name))))
	}

	return out
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
