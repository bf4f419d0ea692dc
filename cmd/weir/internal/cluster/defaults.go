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
	var directory string
	c := cli.WithRemoteFlags(r, &cobra.Command{
		Use:   "defaults",
		Short: "Show or set the retention rule and the standby directory of all machines",
		Args:  cobra.NoArgs,
		Long: "The defaults apply to all present and future machines that have no setting of their own. Set them on a provider node.\n" +
			cli.KeepHelp,
		Example:     "  weir cluster defaults\n  weir cluster defaults --keep-daily 7 --keep-weekly 4\n  weir cluster defaults --standby /srv/standby",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Defaults, error) {
			present, err := client.Do(c.Context(), d, calls.GetDefaults, calls.None{})
			if err != nil {
				return present, err
			}

			if cli.HasKeepFlag(c) {
				rule, err := cli.KeepRule(c, present.Retention)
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
				return present, nil
			}

			if err := confirmDefaults(c, d, in, present.Retention); err != nil {
				return api.Defaults{}, err
			}
			return client.Do(c.Context(), d, calls.SetDefaults, calls.With[api.DefaultsSet]{Body: in})
		}, func(p *output.Printer, d api.Defaults) { showDefaults(p, d, in.DryRun) }),
	})

	cli.AddKeepFlags(c)
	c.Flags().StringVar(&directory, "standby", "", "the `DIR` for standby disks, or none; existing disks stay where they are")
	c.Flags().StringVar(&in.StandbyNode, "node", "", "the `NODE` that has that directory (default: unchanged, at first this one)")
	c.Flags().BoolVar(&in.DryRun, "dry-run", false, "only show how many recovery points and which part of the journals would be deleted")
	return c
}

// confirmDefaults asks before a default rule is set that deletes what the present rule keeps.
func confirmDefaults(c *cobra.Command, d *client.Client, in api.DefaultsSet, present api.Retention) error {
	if in.DryRun || cli.HasYes(c) || in.Retention == nil || !in.Retention.KeepsLessThan(present) {
		return nil
	}

	in.DryRun = true
	preview, err := client.Do(c.Context(), d, calls.SetDefaults, calls.With[api.DefaultsSet]{Body: in})
	if err != nil || (preview.Drops == 0 && preview.JournalRemoved.IsZero()) {
		return err
	}
	return cli.ConfirmDeletion(c, "Set this rule? What it deletes cannot be brought back.",
		func(p *output.Printer) { showDefaults(p, preview, true) })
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

	switch {
	case d.JournalRemoved.IsZero():
	case dryRun:
		p.Line("This would remove %s.", d.JournalRemoved.Text())
	default:
		p.Line("This removes %s.", d.JournalRemoved.Text())
	}
}
