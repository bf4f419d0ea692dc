package groups

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// groupObjective sets the recovery point objective.
func groupObjective(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use: "objective DURATION|off [GROUP]", Short: "Set the recovery point objective that the lag is compared with", Args: cobra.RangeArgs(1, 2),
		Long: "The alert \"lag\" fires when the oldest write that is not committed is older. It applies at once and over restarts, in\n" +
			"place of the setting rpo.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			seconds := 0.0
			if args[0] != "off" {
				t, err := config.ParseDuration(args[0])
				if err != nil {
					return api.Group{}, fmt.Errorf("%w: %w", exit.ErrUsage, err)
				}
				seconds = time.Duration(t).Seconds()
			}
			return changeGroup(c, d, args[1:], api.GroupChange{Objective: &seconds})
		}, func(p *output.Printer, g api.Group) {
			if g.ObjectiveSeconds == 0 {
				p.Line("group %s: no objective", g.Name)
				return
			}
			p.Line("group %s: recovery point objective %s", g.Name, output.Lag(g.ObjectiveSeconds))
		}),
	}
}
