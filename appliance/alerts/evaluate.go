package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// Facts is the state of the system at one moment, as input for Evaluate.
type Facts struct {
	Now          time.Time
	Status       api.Status
	Lag          map[string]api.Lag // by group
	Mismatch     map[string]string  // description of a content mismatch, by group or node
	Certificates map[string]time.Time
	Space        map[string]Space  // by directory
	Scrambled    map[string]Rise   // by volume
	Twins        map[string]string // machines that share an initiator name, by that name and volume
}

// Space is the usage of a file system, in bytes.
type Space struct{ Used, Size uint64 }

// Evaluate returns the observations of all rules for f.
func Evaluate(f *Facts) (out []Observation) {
	see := func(rule, subject string, value float64, action, format string, args ...any) {
		out = append(out, Observation{rule, subject, value, fmt.Sprintf(format, args...), action})
	}
	for _, g := range f.Status.Groups {
		observeGroup(f, g, see)
		out = append(out, observeLock(g)...)
	}
	for _, d := range f.Status.Disks {
		if rule, bad := diskRules[d.State]; bad {
			see(rule, d.Place, 1, cmp.Or(d.WayOut(), "look at its place and at the node that writes it"),
				"disk %s of volume %s: %s %s", d.Place, d.Volume, d.State, d.Error)
		} else if d.State == api.DiskUnknown {
			out = append(out, unknownValue(RuleConflict, d.Place), unknownValue(RuleDiskFailed, d.Place))
		}
	}
	if c := f.Status.Cluster; c != nil {
		out = append(out, observeNodes(c)...)
	}
	for folder, s := range f.Space {
		if s.Size > 0 {
			see(RuleCapacity, folder, float64(s.Used)/float64(s.Size), "make room there, or forget points: weir snapshot retention",
				"the file system of %s has %s left of %s", folder, humanize.IBytes(s.Size-s.Used), humanize.IBytes(s.Size))
		}
	}
	for file, end := range f.Certificates {
		see(RuleCertificate, file, f.Now.Sub(end).Hours()/24, "weir cert renew makes a new one", "certificate %s ends at %s", file,
			end.Local().Format(time.DateTime))
	}
	for what, text := range f.Mismatch {
		see(RuleMismatch, what, 1, "weir verify names the ranges; weir scrub repairs from other replicas", "%s", text)
	}
	for what, text := range f.Twins {
		see(RuleDuplicateInitiator, what, 1, "give each machine an initiator name of its own, then log in again; on Linux it is in /etc/iscsi/initiatorname.iscsi", "%s", text)
	}
	for volume, r := range f.Scrambled {
		see(RuleScrambled, volume, r.bytes(), r.action(volume), "%s", r.text(volume))
	}
	out = slices.Concat(out, observeProviders(&f.Status), observeGateways(f.Status.Groups))
	if own := observeGroupHealth(&f.Status, out); len(own) > 0 {
		return append(out, own...)
	}
	return append(out, observeHealth(&f.Status, out))
}

// diskRules maps the state of a standby disk to the rule that reports it.
var diskRules = map[string]string{"conflict": RuleConflict, "failed": RuleDiskFailed}

func observeGroup(f *Facts, g api.Group, see func(rule, subject string, value float64, action, format string, args ...any)) {
	if l, ok := f.Lag[g.Name]; ok && l.Bottleneck != api.LagOff {
		see(RuleLag, g.Name, l.LagSeconds, l.Action, "group %s is %.0f s behind: %s", g.Name, l.LagSeconds, l.Reason)
	}
	if b := g.Log.BudgetBytes; b > 0 {
		see(RuleLogBudget, g.Name, float64(g.Log.UsedBytes)/float64(b), "weir group lag says what holds it up; a larger --log-budget gives more time",
			"the write log of group %s holds %s of %s", g.Name, humanize.IBytes(uint64(g.Log.UsedBytes)), humanize.IBytes(uint64(b)))
	}
	if q := g.Quota; q != nil && q.Bytes > 0 {
		see(RuleQuota, g.Name, float64(q.Held)/float64(q.Bytes), "weir group quota raises it, weir snapshot retention keeps fewer points; at the quota replication waits",
			"the points of group %s take %s of a quota of %s", g.Name, humanize.IBytes(uint64(q.Held)), humanize.IBytes(uint64(q.Bytes)))
	}
	stands := g.Replication == "blocked" || g.Replication == "fenced" || g.Replication == "stopped"
	see(RuleReadOnly, g.Name, boolValue((stands || len(g.Choices) > 0) && !g.Moved), "weir group show lists what can be decided", "group %s: replication %s: %s",
		g.Name, g.Replication, g.Error)
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
