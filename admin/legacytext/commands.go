package legacytext

import (
	"regexp"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

var (
	// commandInAdvice matches the start of a command in a sentence of advice. The group is the
	// colon before the command.
	commandInAdvice = regexp.MustCompile(`(:) (?:weir|virsh) `)

	// commandInCause is stricter, because a colon alone would also match the error "unavailable:
	// weir is stopping".
	commandInCause = regexp.MustCompile(`\b(?:run|with)(:) weir `)
)

// AdviceSteps rewrites advice of release 0.6.0 or earlier, whose sentences contain commands, in the
// form of shell.Step.
func AdviceSteps(advice string) string { return toSteps(advice, commandInAdvice) }

// CauseSteps is like AdviceSteps, for the text of an error. It leaves a command inside parentheses
// where it is, because the closing parenthesis would become part of the command.
func CauseSteps(cause string) string {
	if at := commandInCause.FindStringIndex(cause); at != nil && strings.Count(cause[:at[0]], "(") > strings.Count(cause[:at[0]], ")") {
		return cause
	}
	return toSteps(cause, commandInCause)
}

func toSteps(message string, start *regexp.Regexp) string {
	var steps []string
	for line := range strings.SplitSeq(message, "\n") {
		steps = append(steps, lineSteps(line, start)...)
	}
	return shell.Steps(steps...)
}

func lineSteps(line string, start *regexp.Regexp) []string {
	at := start.FindStringSubmatchIndex(line)
	if _, isCommand := shell.CutCommand(line); isCommand || at == nil {
		return []string{line}
	}
	colon := at[2]
	command, rest := splitAfterCommand(line[colon+len(": "):])
	steps := []string{shell.Step(line[:colon], command)}
	if rest = strings.TrimLeft(rest, " "); rest != "" {
		steps = append(steps, lineSteps(rest, start)...)
	}
	return steps
}

// splitAfterCommand splits s after the command with which it starts. Punctuation in a quoted
// argument does not end the command.
func splitAfterCommand(s string) (command, rest string) {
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
