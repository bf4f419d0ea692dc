package planservice

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// refusal is an error in the form that readiness and the reports of runs use.
type refusal struct {
	cause  string // one line without a full stop; it ends with the advice if that has no command
	advice string // whole sentences with their commands, or ""
}

// refusalOf shortens err to its first cause.
func refusalOf(err error) refusal {
	p := api.ProblemOf(err)
	r := refusal{cause: strings.ReplaceAll(shell.OneLine(p.Cause()), "\n", "; ")}
	var several interface{ Causes() []string }
	if errors.As(err, &several) {
		causes := several.Causes()
		r.cause = fmt.Sprintf("%s (the first of %d causes)", causes[0], len(causes))
	}

	switch first, _, _ := strings.Cut(p.Action, "\n"); {
	case shell.HasCommand(p.Action):
		r.advice = strings.ToUpper(p.Action[:1]) + p.Action[1:]
	case first != "":
		r.cause += "; " + first
	}

	return r
}

// after returns the sentence that begins with intro and ends with the cause, followed by the
// advice.
func (r refusal) after(intro string) string {
	return strings.TrimSpace(clip(intro+": "+r.cause+".") + " " + r.advice)
}
