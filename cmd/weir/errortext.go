package main

import (
	"errors"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// adviceIndent aligns advice with the text after "weir: ".
const adviceIndent = "      "

// errorText returns err with its advice. Each command has a line of its own.
func errorText(err error) string {
	cause, advice := api.SplitAdvice(err)
	if shell.HasCommand(cause) {
		cause = indent(cause)
	} else if includesAdvice(err) && !shell.HasCommand(advice) {
		return err.Error()
	}
	if advice == "" {
		return cause
	}
	return cause + indent("\n"+advice)
}

// includesAdvice reports whether the text of err includes all of its advice, as that of a daemon's
// reply does.
func includesAdvice(err error) bool {
	var received *api.Problem
	return errors.As(err, &received) && received.Action == api.ProblemOf(err).Action
}

// indent indents every line of text but the first.
func indent(text string) string { return strings.ReplaceAll(text, "\n", "\n"+adviceIndent) }
