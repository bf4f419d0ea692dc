package api

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/rules"
)

// Notice is one problem as an operator sees it: the alert that describes it best, and the other
// alerts with the same cause.
type Notice struct {
	Alert
	Related []Alert
}

// Notices combines the health and the firing alerts so that each cause is reported once. If the
// health is degraded or failed, it is the first notice. A notice has the level "error" if any of
// its alerts has. Alerts whose cause has ended are left out.
func Notices(h Health, alerts []Alert) (out []Notice) {
	if h.State == HealthDegraded || h.State == HealthFailed {
		a := Alert{
			Rule:    cmp.Or(h.Rule, RuleHealth),
			Level:   "warning",
			Text:    h.Reason,
			Action:  h.Action,
			Runbook: h.Runbook,
		}
		if h.State == HealthFailed {
			a.Level = "error"
		}
		out = append(out, Notice{Alert: a})
	}

	alerts = slices.DeleteFunc(slices.Clone(alerts), func(a Alert) bool { return a.Clearing })
	firing := map[string]bool{}
	for _, a := range alerts {
		firing[a.Rule] = true
	}

	// A cause must precede its consequences, which have more causes than it has.
	causes := map[string]int{}
	for rule := range firing {
		for _, c := range rules.Named(rule).Consequences {
			causes[c]++
		}
	}

	for _, a := range slices.SortedStableFunc(slices.Values(alerts), func(a, b Alert) int { return causes[a.Rule] - causes[b.Rule] }) {
		i := slices.IndexFunc(out, func(n Notice) bool { return n.Rule == a.Rule || n.explains(a) })
		if i < 0 {
			out = append(out, Notice{Alert: a})
		} else {
			out[i].add(a)
		}
	}

	return out
}

// explains reports whether a is a consequence of the notice's cause. A cause in one group explains
// nothing in another.
func (n *Notice) explains(a Alert) bool {
	affects := func(cause Alert) bool {
		return cause.Rule == n.Rule && (cause.Group == "" || a.Group == "" || cause.Group == a.Group)
	}
	return slices.Contains(rules.Named(n.Rule).Consequences, a.Rule) && (affects(n.Alert) || slices.ContainsFunc(n.Related, affects))
}

func (n *Notice) add(a Alert) {
	if a.Level == "error" {
		n.Level = a.Level
	}
	if n.Since.IsZero() && a.Action == n.Action { // the alert for the condition that the health reports
		n.Since, n.SilencedUntil, n.Group = a.Since, a.SilencedUntil, a.Group
		return
	}
	n.Related = append(n.Related, a)
}
