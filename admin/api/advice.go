package api

import (
	"strings"

	"github.com/weirstor/weir/admin/shell"
)

// commandIndent starts each line of advice that is a command.
const commandIndent = "  "

// Step returns advice that consists of a sentence and the commands that it introduces. Each command is on its own line, indented by
// two spaces, so that a terminal user can paste it and the pages can offer to copy it. The caller quotes the arguments.
func Step(text string, commands ...string) string {
	return text + ":\n" + commandIndent + strings.Join(commands, "\n"+commandIndent)
}

// Steps joins several pieces of advice.
func Steps(steps ...string) string { return strings.Join(steps, "\n") }

// AdviceLine is a sentence or a command in a piece of advice.
type AdviceLine struct {
	Text    string
	Command bool
}

// AdviceLines splits advice into its sentences and commands.
func AdviceLines(advice string) (lines []AdviceLine) {
	for line := range strings.Lines(advice) {
		text, command := strings.CutPrefix(strings.TrimSuffix(line, "\n"), commandIndent)
		lines = append(lines, AdviceLine{text, command})
	}
	return lines
}

// QuotaAction returns the advice for a group that is at or near its quota.
func QuotaAction(group string) string {
	return Step("replication pauses at the quota, and resumes below it; delete snapshots, shorten retention, or raise the quota", "weir group quota "+shell.Word(group)+" BYTES")
}
