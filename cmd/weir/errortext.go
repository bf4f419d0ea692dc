package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// adviceIndent aligns advice with the text after "weir: ".
const adviceIndent = "      "

// commandIntro matches the words that introduce a command in a cause. A colon alone would also match "unavailable: weir is stopping".
var commandIntro = regexp.MustCompile(`\b(run|with): weir `)

// splitCommands puts each command in the cause of an error on a line of its own.
func splitCommands(cause string) string {
	at := commandIntro.FindStringIndex(cause)
	if at == nil {
		return cause
	}
	start := at[1] - len("weir ")
	prose := cause[:start-1]
	if strings.Count(prose, "(") > strings.Count(prose, ")") { // the closing parenthesis would become part of the command
		return cause
	}
	command := api.AdviceLines(cause[at[0]:])[1].Text
	rest := strings.TrimLeft(cause[start+len(command):], ";, ")
	if rest != "" && rest[0] != '\n' {
		rest = "\n" + adviceIndent + rest
	}
	return prose + "\n" + adviceIndent + "  " + command + splitCommands(rest)
}

// errorText returns err with its advice. Each command has a line of its own.
func errorText(err error) string {
	text, advice := err.Error(), api.ProblemOf(err).Action
	lines := api.AdviceLines(advice)
	if p := (*api.Problem)(nil); errors.As(err, &p) { // its text includes the advice
		cause, inline := strings.CutSuffix(text, " ("+advice+")")
		if !inline {
			return splitCommands(text)
		}
		if !commandIntro.MatchString(cause) && !slices.ContainsFunc(lines, func(l api.AdviceLine) bool { return l.Command }) {
			return text
		}
		text = cause
	}
	text = splitCommands(text)
	for _, l := range lines {
		if text += "\n" + adviceIndent; l.Command {
			text += "  "
		}
		text += l.Text
	}
	return text
}
