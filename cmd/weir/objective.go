package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
)

// groupObjective sets the recovery point objective.
func groupObjective(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "objective DURATION|off [GROUP]", Short: "Set the recovery point objective that the lag is compared with", Args: cobra.RangeArgs(1, 2),
		Long: "The alert \"lag\" fires when the oldest write that is not committed is older. It applies at once and over restarts, in\n" +
			"place of the setting rpo.",
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			seconds := 0.0
			if args[0] != "off" {
				t, err := config.ParseDuration(args[0])
				if err != nil {
					return api.Group{}, fmt.Errorf("%w: %w", errUsage, err)
				}
				seconds = time.Duration(t).Seconds()
			}
			return changeGroup(c, d, args[1:], api.GroupChange{Objective: &seconds})
		}, func(p *printer, g api.Group) {
			if g.ObjectiveSeconds == 0 {
				p.line("group %s: no objective", g.Name)
				return
			}
			p.line("group %s: recovery point objective %s", g.Name, lag(g.ObjectiveSeconds))
		}),
	}
}
