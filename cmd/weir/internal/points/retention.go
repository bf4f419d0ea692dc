package points

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/question"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// retentionCommand is weir snapshot retention.
func retentionCommand(r *cli.Remote) *cobra.Command {
	var in api.RetentionSet
	c := &cobra.Command{
		Use:   "retention [VOLUME]",
		Short: "Show the retention rule of a volume's group, or set it",
		Args:  cobra.MaximumNArgs(1),
		Long: "Without a --keep flag, the command shows the rule.\n" + cli.KeepHelp + "\n\n" +
			"A recovery point stays if any part of the rule keeps it. Snapshots, locked and served points, the newest point, and points\n" +
			"that a standby disk holds always stay. Hours, days, weeks (from Monday), months and years are in UTC.\n\n" +
			"The points that contain a deleted volume expire after the longest period of the rule, at the earliest a week after the deletion.",
		Example:     "  weir snapshot retention web --keep-hourly 24 --keep-daily 30 --dry-run",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.RetentionPlan, error) {
			group, err := lookup.GroupByVolume(c, d, args)
			if err != nil {
				return api.RetentionPlan{}, err
			}

			lookup.WarnOfLockedNamesakes(c, d, append(args, group)[0], group)

			if in.Default && cli.HasKeepFlag(c) {
				return api.RetentionPlan{}, fmt.Errorf("%w: give --default or --keep flags, not both", exit.ErrUsage)
			}

			present, err := d.Retention(c.Context(), group)
			changes := in.Default || cli.HasKeepFlag(c)
			if err != nil || !changes {
				return present, err
			}

			if in.Retention, err = cli.KeepRule(c, present.Retention); err != nil {
				return api.RetentionPlan{}, err
			}
			if err := confirmRule(c, d, group, in); err != nil {
				return api.RetentionPlan{}, err
			}
			return d.SetRetention(c.Context(), group, in)
		}, func(p *output.Printer, plan api.RetentionPlan) { showRetention(p, plan, in.DryRun) }),
	}

	f := c.Flags()
	f.String("group", "", cli.GroupHelp)
	cli.AddKeepFlags(c)
	f.BoolVar(&in.Default, "default", false, "follow the rule of weir cluster defaults")
	f.BoolVar(&in.DryRun, "dry-run", false, "only show which recovery points and which part of the journal the rule would delete")
	return c
}

// confirmRule asks before a group gets a rule that deletes what the present rule keeps.
func confirmRule(c *cobra.Command, d *client.Client, group string, in api.RetentionSet) error {
	if cli.HasYes(c) {
		return nil
	}

	q, err := question.SetRetention(c.Context(), d, group, in)
	if err != nil {
		return err
	}
	return cli.Ask(c, q)
}

func showRetention(p *output.Printer, plan api.RetentionPlan, dry bool) {
	p.Line("group %s keeps %s, and named points", plan.Group, plan.Retention.Text())
	if note := plan.JournalNote(); note != "" {
		p.Line("%s", note)
	}
	if plan.Locked > 1 {
		render.Advice(p, "", api.Step(fmt.Sprintf("the minimum retention also keeps %d locked points; to free their space, see", plan.Locked), "weir snapshot thin --help"))
	}

	showJournalRemoved(p, plan.JournalRemoved, dry)
	if len(plan.Drops)+plan.Unlisted == 0 {
		return
	}

	verb := "points to be deleted"
	if dry {
		verb = "points that would be deleted"
	}

	p.Line("%s:", verb)
	showSnapshots(p, plan.Drops)
	if plan.Unlisted > 0 {
		p.Line("and %d more", plan.Unlisted)
	}
}

func showJournalRemoved(p *output.Printer, part api.JournalPart, preview bool) {
	switch {
	case part.IsZero():
	case preview:
		p.Line("this would remove %s", part.Text())
	default:
		p.Line("this removes %s", part.Text())
	}
}
