package status

import (
	"math"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// situationLines returns the site's situation and its next step. The status has better advice for a
// repair and for an empty site.
func situationLines(st api.Status, width int) []string {
	s := st.Situation
	if s == nil || s.Stage == api.SiteEmpty || (len(s.Machines) == 0 && !st.Retired) {
		return nil
	}
	if s.Stage == api.SiteFailbackStalled && slices.ContainsFunc(st.Failbacks, inHealth(st)) { // the health says the same, and has the advice
		return nil
	}

	lines := wrap("  "+s.Text, width, 2)
	if !hasSiteStep(st) {
		return lines
	}

	label := strings.ToLower(s.Label)
	if s.At != "" {
		label += ", on " + s.At
	}

	lines = slices.Concat(lines, wrap("  "+s.Advice, width, 5), adviceLines("  next: ", api.Step(label, s.Command), width))
	if link := s.URL(st.Addresses.Page); link != "" {
		lines = append(lines, "        or open "+link)
	}
	return lines
}

// inHealth returns a function that reports whether the daemon's health is that of a failback.
func inHealth(st api.Status) func(api.FailbackRun) bool {
	return func(r api.FailbackRun) bool { return st.Health.Reason != "" && st.Health.Reason == r.Health().Reason }
}

// operationLines returns the failbacks and the runs of plans that are held up, each with its
// advice. If width is unlimited or there is no situation, it also returns the failbacks that
// proceed.
func operationLines(st api.Status, width int) (lines []string) {
	add := func(text, advice string) {
		lines = append(lines, wrap("  "+text, width, 3)...)
		lines = append(lines, adviceLines("  do: ", advice, width)...)
	}

	for _, r := range st.Failbacks {
		shown := r.Advice() != "" || width == math.MaxInt || st.Situation == nil
		if shown && !inHealth(st)(r) {
			add("failback of "+r.Title()+": "+r.Text(), failbackAdvice(st, r))
		}
	}

	for _, p := range st.Plans {
		if r := p.Active; r != nil && r.Obstacle != "" {
			add(r.Kind+" of plan "+p.Name+": "+r.StateText(), r.Advice())
		}
	}

	return lines
}

func hasSiteStep(st api.Status) bool {
	s := st.Situation
	return s != nil && s.Step != "" && s.Step != api.StepRepair && s.Stage != api.SiteEmpty && s.Stage != api.SiteCopying
}

// withoutConsequences removes the alerts and the advice that the situation replaces.
func withoutConsequences(st api.Status) api.Status {
	if s := st.Situation; hasSiteStep(st) {
		st.Alerts = slices.DeleteFunc(slices.Clone(st.Alerts), func(a api.Alert) bool { return slices.Contains(s.Explains, a.Rule+" "+a.Subject) })
		if s.Stage == api.SiteHostLost && s.Plan != "" && st.Health.Rule == api.RuleGatewaySilent {
			st.Health.Action = ""
		}
	}
	return st
}
