package noshell

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// RemoteNote ends advice that has commands for which IsRemote is true.
const RemoteNote = "An appliance has no shell. Run commands from another computer, as “Commands” on the page System shows."

const growthNote = "To give an appliance more space, enlarge its data disk in the hypervisor, and press “Use the whole disk” on its page System."

const flagNote = "On an appliance, a flag such as --log-budget is the key log_budget under “Settings” on the page System."

// daemonFlag matches the flags of the daemons that advice names outside commands.
var daemonFlag = regexp.MustCompile(`--(listen|log-budget|nbd-tls|providers|replication|serve-iscsi|serve-nbd)\b`)

// runPhrase matches the end of a sentence that says to run a command, and where.
var runPhrase = regexp.MustCompile(`(^|[,;] |and |then |first )run(?: this)?((?: (?:on|at|there|here|instead)\b[^;]*)?):$`)

// ruleNotes adds the appliance's way to the alerts whose advice is not a command.
var ruleNotes = map[string]string{
	api.RuleCapacity:  growthNote,
	api.FaultNodeFull: growthNote,
	api.RuleHealth: "On an appliance, the page System has the disk space, the settings, the log and the restart. " +
		"To change files, attach the data disk to another VM.",
}

// Advice returns advice as it applies on an appliance. rule is the alert rule that it belongs to, or "". Advice that is already
// adapted is returned unchanged.
func Advice(rule, advice string) string {
	if advice == "" {
		return ""
	}
	var lines []string
	notes := []string{ruleNotes[rule]}
	for _, line := range api.AdviceLines(advice) {
		switch way := WayOf(line.Text); {
		case !line.Command:
			lines = append(lines, line.Text)
			if daemonFlag.MatchString(line.Text) {
				notes = append(notes, flagNote)
			}
		case way.Text != "":
			lines = appendWay(lines, way.Text+".")
		default:
			lines = append(lines, "  "+line.Text)
			if IsRemote(line.Text) {
				notes = append(notes, RemoteNote)
			}
		}
	}
	for _, note := range notes {
		if note != "" && !slices.Contains(lines, note) {
			lines = append(lines, note)
		}
	}
	return strings.Join(lines, "\n")
}

// appendWay completes the sentence that introduced a command. Several commands in a row may have the same replacement.
func appendWay(lines []string, way string) []string {
	last := len(lines) - 1
	switch {
	case last >= 0 && strings.HasSuffix(lines[last], ":"):
		lines[last] = runPhrase.ReplaceAllString(lines[last], "${1}use this$2:") + " " + way
	case last < 0 || !strings.HasSuffix(lines[last], way):
		lines = append(lines, way)
	}
	return lines
}

// Problem returns a copy of p with adapted advice.
func Problem(p *api.Problem) *api.Problem {
	adapted := *p
	adapted.Action = Advice("", p.Action)
	return &adapted
}
