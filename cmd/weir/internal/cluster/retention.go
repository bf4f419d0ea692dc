package cluster

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func clusterRetention() *cobra.Command {
	r := &cli.Remote{}
	var in api.MinimumRetentionSet
	c := cli.WithRemoteFlags(r, &cobra.Command{
		Use:   "retention [DAYS|none]",
		Short: "Show or set the minimum retention of all groups",
		Args:  cobra.MaximumNArgs(1),
		Long: "The cluster locks a recovery point of every present and future group for each hour of the last DAYS, and beyond a week for each\n" +
			"day. No gateway can delete these points. Set it on a provider node. Only root on a node can shorten it, with --shorten.",
		Example:           "  weir cluster retention\n  weir cluster retention 7\n  weir cluster retention none --shorten",
		ValidArgsFunction: cobra.NoFileCompletions,
		Annotations:       cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (m api.MinimumRetention, err error) {
			if len(args) == 0 && in.Shorten {
				return m, fmt.Errorf("%w: --shorten needs a number of days, or none", exit.ErrUsage)
			}
			if len(args) == 0 {
				return client.Do(c.Context(), d, calls.GetMinimumRetention, calls.None{})
			}
			if in.Days, err = cli.ParseDays(args[0]); err != nil {
				return m, err
			}
			return client.Do(c.Context(), d, calls.SetMinimumRetention, calls.With[api.MinimumRetentionSet]{Body: in})
		}, func(p *output.Printer, m api.MinimumRetention) { p.Line("%s", m.Text()) }),
	})

	c.Flags().BoolVar(&in.Shorten, "shorten", false, "allow fewer days than now; older points lose their lock immediately")
	return c
}
