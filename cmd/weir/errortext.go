package main

import (
	"errors"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/legacytext"
	"github.com/weirstor/weir/target/shell"
)

// adviceIndent aligns advice with the text after "weir: ".
const adviceIndent = "      "

// errorText returns err with its advice. Each command has a line of its own.
func errorText(err error) string {
	cause, advice := splitAdvice(err)
	cause, advice = legacytext.CauseSteps(cause), legacytext.AdviceSteps(advice)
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

// splitAdvice returns the text of err without its advice, and the advice. If text follows the
// advice, the advice stays in the cause.
func splitAdvice(err error) (cause, advice string) {
	text, advice := err.Error(), api.ProblemOf(err).Action
	if !includesAdvice(err) {
		return text, advice
	}
	for _, suffix := range []string{" (" + advice + ")", "\n" + advice} {
		if cause, found := strings.CutSuffix(text, suffix); found {
			return cause, advice
		}
	}
	return text, ""
}

// includesAdvice reports whether the text of err includes its advice, as that of a daemon's reply
// does.
func includesAdvice(err error) bool { return errors.As(err, new(*api.Problem)) }

// indent indents every line of text but the first.
func indent(text string) string { return strings.ReplaceAll(text, "\n", "\n"+adviceIndent) }
