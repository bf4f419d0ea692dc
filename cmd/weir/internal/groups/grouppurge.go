package groups

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func groupPurge(r *cli.Remote) *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "purge GROUP", Short: calls.PurgeGroup.Summary, Args: cobra.ExactArgs(1),
		Long: "Run it at the gateway after weir group delete; or, if that gateway is gone, at a provider with GATEWAY/NAME.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.GroupPurged, error) {
			g, err := client.Do(c.Context(), d, calls.PurgeGroup, calls.With[api.GroupPurge]{Body: api.GroupPurge{Group: args[0], DryRun: !yes}})
			if err == nil && !yes {
				err = api.Advise(fmt.Errorf("%w: group %s would go for good; points: %d, named: %d", api.ErrConflict, g.Name, g.Points, g.Named), "add --yes")
			}
			return g, err
		}, func(p *output.Printer, g api.GroupPurged) {
			p.Line("group %s is purged; points: %d, named: %d", g.Name, g.Points, g.Named)
		})}
	c.Flags().BoolVar(&yes, "yes", false, "do it; without, only say what would go")
	return c
}
