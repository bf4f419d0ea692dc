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

// ruleNotes adds the appliance's way to the alerts whose advice is not a command.
var ruleNotes = map[string]string{
	api.RuleCapacity:  growthNote,
	api.FaultNodeFull: growthNote,
	api.RuleHealth: "On an appliance, the page System has the disk space, the settings, the log and the restart. " +
		"To change files, attach the data disk to another VM.",
}

// Advice returns advice as it applies on an appliance. It changes no sentence, and only adds some.
// rule is the alert rule that the advice belongs to, or "". Advice that is already adapted is
// returned unchanged.
func Advice(rule, advice string) string {
	if advice == "" {
		return ""
	}

	var lines, ways []string // ways has the alternatives to the commands since the last sentence
	notes := []string{ruleNotes[rule]}
	remote := false
	for _, line := range Lines(advice) {
		if line.Command {
			lines = append(lines, "  "+line.Text)
			ways = appendNew(ways, WayOf(line.Text).Text)
			remote = remote || IsRemote(line.Text)
			continue
		}
		lines = append(append(lines, ways...), line.Text)
		ways = nil
		if daemonFlag.MatchString(line.Text) {
			notes = append(notes, flagNote)
		}
	}

	lines = appendNew(append(lines, ways...), notes...)
	if remote {
		lines = append(lines, RemoteNote)
	}
	return strings.Join(lines, "\n")
}

// Lines is like api.AdviceLines, but leaves out the sentences that Advice adds for single commands.
func Lines(advice string) []api.AdviceLine {
	var lines []api.AdviceLine
	added := []string{RemoteNote}
	for _, line := range api.AdviceLines(advice) {
		if line.Command {
			added = append(added, WayOf(line.Text).Text)
		}
		if !slices.Contains(added, line.Text) {
			lines = append(lines, line)
		}
	}
	return lines
}

// appendNew appends each sentence that is neither empty nor in list.
func appendNew(list []string, sentences ...string) []string {
	for _, sentence := range sentences {
		if sentence != "" && !slices.Contains(list, sentence) {
			list = append(list, sentence)
		}
	}
	return list
}

// Problem returns a copy of p with adapted advice.
func Problem(p *api.Problem) *api.Problem {
	adapted := *p
	adapted.Action = Advice("", p.Action)
	return &adapted
}
