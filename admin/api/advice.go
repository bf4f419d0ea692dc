package api

import (
	"regexp"
	"strings"

	"github.com/weirstor/weir/target/shell"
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

var inlineCommand = regexp.MustCompile(`: (weir|virsh) `)

// AdviceLines splits advice into its sentences and commands. Besides the lines that Step makes, it finds each command that follows
// a colon in a sentence, as in "finish it with: weir migrate cutover; or cancel it".
func AdviceLines(advice string) (lines []AdviceLine) {
	for line := range strings.Lines(advice) {
		text, command := strings.CutPrefix(strings.TrimSuffix(line, "\n"), commandIndent)
		for !command {
			found := inlineCommand.FindStringIndex(text)
			if found == nil {
				break
			}
			colon := found[0]
			inline, rest := cutCommand(text[colon+len(": "):])
			lines, text = append(lines, AdviceLine{text[:colon+1], false}, AdviceLine{inline, true}), rest
		}
		if text != "" {
			lines = append(lines, AdviceLine{text, command})
		}
	}
	return lines
}

// cutCommand splits s after the command with which it starts. Punctuation in a quoted argument does not end the command.
func cutCommand(s string) (command, rest string) {
	var quote byte
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\' && (quote == 0 || quote == '$'):
			i++
		case quote == '"' && c == '"', quote != 0 && quote != '"' && c == '\'':
			quote = 0
		case quote != 0:
		case c == '\'' && s[i-1] == '$':
			quote = '$'
		case c == '\'' || c == '"':
			quote = c
		case strings.HasPrefix(s[i:], "; "), strings.HasPrefix(s[i:], ", or "): // an unquoted name can end with a dot or a comma
			return s[:i], s[i+2:]
		}
	}
	return s, ""
}

// QuotaAction returns the advice for a group that is at or near its quota.
func QuotaAction(group string) string {
	return Step("replication pauses at the quota, and resumes below it; delete snapshots, shorten retention, or raise the quota", "weir group quota "+shell.Word(group)+" BYTES")
}

// FullNodeAction is the advice for a machine or group that a full provider node holds up. Only a node knows the sizes of all machines.
var FullNodeAction = Step("free space at the provider, and replication resumes automatically; to see how, run on a provider node", "weir status")
