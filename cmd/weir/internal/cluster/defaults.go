package cluster

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func clusterDefaults() *cobra.Command {
	r := &cli.Remote{}
	var in api.DefaultsSet
	var counts api.Retention
	var directory string
	c := cli.WithRemoteFlags(r, &cobra.Command{
		Use:   "defaults",
		Short: "Show or set the retention rule and the standby directory of all machines",
		Args:  cobra.NoArgs,
		Long: "The defaults apply to all present and future machines that have no setting of their own. Set them on a provider node.\n" +
			"The --keep flags replace the whole rule, and the recovery points that it does not keep are deleted within seconds.\n" +
			"Only --keep-journal, given alone, leaves the counts as they are.",
		Example:     "  weir cluster defaults\n  weir cluster defaults --keep-daily 7 --keep-weekly 4\n  weir cluster defaults --standby /srv/standby",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Defaults, error) {
			if cli.HasKeepFlag(c) {
				rule, err := cli.KeepRule(c, counts, func() (api.Retention, error) {
					present, err := client.Do(c.Context(), d, calls.GetDefaults, calls.None{})
					return present.Retention, err
				})
				if err != nil {
					return api.Defaults{}, err
				}
				in.Retention = &rule
			}

			switch {
			case directory == "none":
				in.StandbyDirectory = new("")
			case directory != "":
				in.StandbyDirectory = &directory
			case c.Flags().Changed("standby") || in.StandbyNode != "":
				return api.Defaults{}, fmt.Errorf("%w: give --standby with a directory, or with none", exit.ErrUsage)
			case in.Retention == nil:
				return client.Do(c.Context(), d, calls.GetDefaults, calls.None{})
			}

			return client.Do(c.Context(), d, calls.SetDefaults, calls.With[api.DefaultsSet]{Body: in})
		}, func(p *output.Printer, d api.Defaults) { showDefaults(p, d, in.DryRun) }),
	})

	cli.AddKeepFlags(c, &counts)
	c.Flags().StringVar(&directory, "standby", "", "the `DIR` for standby disks, or none; existing disks stay where they are")
	c.Flags().StringVar(&in.StandbyNode, "node", "", "the `NODE` that has that directory (default: this one)")
	c.Flags().BoolVar(&in.DryRun, "dry-run", false, "only show how many recovery points would be deleted")
	return c
}

func showDefaults(p *output.Printer, d api.Defaults, dryRun bool) {
	p.Row("retention", d.Retention.Text())
	if d.StandbyDirectory == "" {
		p.Row("standby disks", "only on request")
	} else {
		p.Row("standby disks", d.StandbyDirectory+" at node "+d.StandbyNode)
	}

	if len(d.OwnRetention) > 0 {
		p.Row("own retention", strings.Join(d.OwnRetention, ", "))
	}

	if dryRun {
		p.Line("Nothing was changed. Recovery points that would be deleted: %d", d.Drops)
	} else if d.Drops > 0 {
		p.Line("Recovery points to be deleted: %d", d.Drops)
	}
}
