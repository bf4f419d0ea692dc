package status

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// mergeAdvice joins the advice for several groups, so that each sentence and each command occurs
// once.
func mergeAdvice(all []string) string {
	var sentences []string
	commands := map[string][]string{}
	for _, advice := range all {
		sentence := ""
		for _, line := range api.AdviceLines(advice) {
			if !line.Command {
				sentence = line.Text
			} else if !slices.Contains(commands[sentence], line.Text) {
				commands[sentence] = append(commands[sentence], line.Text)
			}
			if !slices.Contains(sentences, sentence) {
				sentences = append(sentences, sentence)
			}
		}
	}

	var lines []string
	for _, sentence := range sentences {
		lines = append(lines, sentence)
		for _, command := range commands[sentence] {
			lines = append(lines, "  "+command)
		}
	}
	return api.Steps(lines...)
}

// cutoverAdvice returns the steps for all groups that nothing protects since their cutover, or "".
func cutoverAdvice(s api.Status) string {
	var all []string
	for _, g := range s.Groups {
		if unprotectedSinceCutover(g) && !isFailingBack(s, g) {
			all = append(all, g.Recovery.Action)
		}
	}
	return mergeAdvice(all)
}

// reminderAdvice returns the steps for the problems of attached volumes that neither the health nor
// an alert reports, or "". A failback that has begun has its own advice.
func reminderAdvice(s api.Status) string {
	var all []string
	for _, g := range s.Groups {
		if !g.Attached() || s.Situation != nil || isFailingBack(s, g) {
			continue
		}
		for _, problem := range g.Recovery.Problems {
			// The alert for a group on one computer fires only later.
			isAlone := g.Recovery.OneComputer && problem.Rule == api.RuleUnprotected && problem.Severity == api.SeverityWarning
			if problem.Severity == api.SeverityNotice || isAlone {
				all = append(all, problem.Action)
			}
		}
	}
	return mergeAdvice(all)
}

func isFailingBack(s api.Status, g api.Group) bool {
	return slices.ContainsFunc(s.Failbacks, func(r api.FailbackRun) bool { return r.Returns(g) })
}

// failbackAdvice returns the next step of a failback, unless the health or the situation has it.
func failbackAdvice(s api.Status, r api.FailbackRun) string {
	steps := slices.Compact(slices.DeleteFunc([]string{r.Advice(), r.Action}, func(step string) bool { return step == "" }))
	if len(steps) == 0 && s.Situation == nil {
		steps = []string{api.Step("wait for the failback; to see its progress", r.Command()+" --status")}
	}
	return api.Steps(slices.DeleteFunc(steps, func(step string) bool { return step == s.Health.Action })...)
}
