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

var decisionContinues = api.Step("The gateway still carries out a decision that it has received. To check, run", "weir group show SUBJECT")

// changeContinues is the advice for an interrupted command that has asked a daemon for a change, and
// is not in AfterInterrupt.
var changeContinues = api.Step("The daemon may have received the request. It finishes an operation that has passed its point of no return, "+
	"and cancels any other. To see the outcome, run", "weir audit --limit 5")

// planMoveContinues replaces the advice of weir migrate cutover with --plan.
const planMoveContinues = "A planned move that a node has started continues. A gateway finishes its move once a group is fenced, " +
	"and otherwise rolls it back. To follow or finish the move, repeat the command."

// AfterInterrupt says, by command, what becomes of the operation when the command is interrupted.
// SUBJECT stands for the result of subjectWords. Commands without it show all objects.
var AfterInterrupt = map[string]string{
	"weir migrate cutover": api.Step("A cutover that had not fenced the source is rolled back. Otherwise the gateway finishes it. To see which, run",
		"weir migrate status SUBJECT"),
	"weir migrate start": api.Steps(
		api.Step("A migration that has started continues. To check, run", "weir migrate status SUBJECT"),
		api.Step("To cancel it, run", "weir migrate abort SUBJECT")),
	"weir volume move":     api.Step("A move that was still copying is undone. Otherwise it finishes in the background. To check, run", "weir volume show SUBJECT"),
	"weir snapshot create": api.Step("The snapshot may still be created. With --consistent, the gateway runs the thaw hook in any case. To check, run", "weir snapshot list SUBJECT"),
	"weir group restore":   api.Steps(decisionContinues, api.Step("To cancel it, run", "weir group restore SUBJECT --cancel")),
	"weir group takeover":  decisionContinues,
	"weir group overwrite": decisionContinues,
	"weir drill":           api.Step("A drill that has started continues. To follow it, repeat the command; to end it, run", "weir recovery stop SUBJECT"),
	"weir failover":        api.Step("The node finishes a failover that had fenced a group, and that of a plan. Otherwise nothing was failed over. To check, run", "weir failover"),
	"weir restore":         api.Step("A restore that had started to write finishes in the background. Otherwise nothing was restored. To see which, run", "weir events"),
	"weir failback":        api.Step("A failback that has started continues, and so does one that you have authorized. To check, run", "weir failback SUBJECT --status"),
	"weir machine retire": api.Step("A retirement that the node has recorded continues. Otherwise nothing was changed. To see which, run",
		"weir machine list"),
	"weir job wait": api.Step("The job continues. To check, run", "weir job show SUBJECT"),
}

// Interrupted returns exit.ErrInterrupted, with advice, if c failed with err because a signal
// canceled ctx. Otherwise it returns err. Advice in err takes precedence over AfterInterrupt. ctx
// must come from client.TrackChanges.
func Interrupted(ctx context.Context, c *cobra.Command, err error) error {
	if ctx.Err() == nil || !errors.Is(err, context.Canceled) && !errors.Is(err, context.Cause(ctx)) {
		return err
	}

	action := AfterInterrupt[c.CommandPath()]
	switch {
	case c.CommandPath() == "weir migrate cutover" && c.Flags().Changed("plan"):
		action = planMoveContinues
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
