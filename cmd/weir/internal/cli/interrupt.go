package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/target/shell"
)

// changeContinues is the advice for an interrupted command that has asked a daemon for a change, and
// declares no AfterInterrupt.
var changeContinues = api.Step("The daemon may have received the request. It finishes an operation that has passed its point of no return, "+
	"and cancels any other. To see the outcome, run", "weir audit --limit 5")

// Interrupted returns exit.ErrInterrupted, with advice, if c failed with err because a signal
// canceled ctx. Otherwise it returns err. Advice in err takes precedence over AfterInterrupt. ctx
// must come from client.TrackChanges.
func Interrupted(ctx context.Context, c *cobra.Command, err error) error {
	if ctx.Err() == nil || !errors.Is(err, context.Canceled) && !errors.Is(err, context.Cause(ctx)) {
		return err
	}

	declared := propertiesOf(c)
	action := declared.AfterInterrupt
	switch {
	case declared.AfterPlanInterrupt != "" && c.Flags().Changed("plan"):
		action = declared.AfterPlanInterrupt
	case action == "" && client.ChangeSent(ctx):
		action = changeContinues
	}
	action = strings.ReplaceAll(action, " SUBJECT", subjectWords(c))

	if a := (interface{ Action() string })(nil); errors.As(err, &a) && a.Action() != "" {
		action = a.Action()
	}
	if action == "" {
		return exit.ErrInterrupted
	}
	return api.Advise(exit.ErrInterrupted, "%s", action)
}

// subjectWords returns the words that name the subject of c in a related command, each after a
// space. It returns "" if the command line names no subject, or several.
func subjectWords(c *cobra.Command) string {
	flags := c.Flags()
	s := subjectOf(c, flags.Args())
	group := c.Flag("group")
	byGroupFlag := flags.Changed("group") && (flags.NArg() == 0 || pathOf(c) == "snapshot create")

	switch {
	case flags.Changed("plan"):
		return " --plan " + shell.Word(c.Flag("plan").Value.String())
	case flags.Changed("all"), byGroupFlag && strings.Contains(group.Value.String(), ","):
		return ""
	case byGroupFlag && pathOf(c) == "snapshot create": // weir snapshot list takes only a volume
		return " --group " + shell.Word(s.name)
	case s.name != "":
		return " " + shell.Word(s.object())
	case flags.NArg() > 0:
		return " " + shell.Word(flags.Arg(0))
	}
	return ""
}
