package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// guessHint returns the command that a user probably wanted who misused or made up the given one,
// or "".
func guessHint(command string) string {
	switch command {
	case "weir plan", "weir plans":
		return api.Step("to write or list recovery plans", "weir recovery --help")
	case "weir backup", "weir replicate", "weir machine add", "weir machine protect":
		return api.Step("to keep recovery points of a VM", "weir protect vm NAME")
	case "weir backup restore", "weir recover", "weir revert", "weir rollback", "weir machine restore", "weir snapshot restore",
		"weir volume revert", "weir volume restore":
		return api.Step("to put a machine or a volume back to a recovery point", "weir restore MACHINE --at POINT")
	case "weir vm", "weir vms", "weir list", "weir ls":
		return api.Step("to list the machines", "weir machine list")
	case "weir test", "weir recovery test", "weir recovery drill":
		return api.Step("to test a recovery plan", "weir drill PLAN")
	case "weir migrate failback":
		return api.Step("to bring machines or volumes home", "weir failback --help")
	case "weir init", "weir install":
		return api.Step("to prepare this host", "weir setup --help")
	}

	return ""
}

// usageError returns err as a usage error with advice. If the command is easily mistaken for
// another, the advice also names that one.
func usageError(c *cobra.Command, err error, advice string) error {
	if hint := guessHint(c.CommandPath()); hint != "" {
		advice = api.Steps(advice, hint)
	}
	return api.Advise(fmt.Errorf("%w: %w", exit.ErrUsage, err), "%s", advice)
}

// FlagError turns an error in a command's flags into a usage error. If the command itself is
// unknown, it reports that instead.
func FlagError(c *cobra.Command, err error) error {
	if args := c.Flags().Args(); len(args) > 0 && guessHint(c.CommandPath()+" "+args[0]) != "" {
		return unknownCommand(c, args)
	}
	return usageError(c, err, api.Step("see", c.CommandPath()+" --help"))
}
