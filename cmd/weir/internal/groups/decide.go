package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

var decisionContinues = api.Step("The gateway still carries out a decision that it has received. To check, run",
	"weir group show SUBJECT")

func groupRestore(r *cli.Remote) *cobra.Command {
	var from string
	var disks []string
	var trust, cancel bool
	c := decisionCommand(r, "restore [GROUP]", "Restore a group from the cluster's newest point; its present content is kept as a branch", func() (api.GroupAct, error) {
		places, err := cli.ParsePlaces(disks)
		return api.GroupAct{Act: api.ActRestore, From: from, Disks: places, TrustDisks: trust}, err
	})

	c.Long = "With --from, a group that this gateway lacks is created, under its name in the cluster unless GROUP is given.\n" +
		"The restore continues in the gateway if the command is interrupted, and after a restart, until it succeeds or is canceled."
	c.Example = "  weir group restore --from gw1/shop"
	c.Annotations = cli.Properties{
		Target:         cli.TheGateway,
		Destructive:    true,
		AfterInterrupt: api.Steps(decisionContinues, api.Step("To cancel it, run", "weir group restore SUBJECT --cancel")),
	}.Annotations()

	restore := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if cancel {
			return cli.Call(r, cancelRestore, func(p *output.Printer, d api.GroupDecision) { p.Line("%s", d.Note) })(c, args)
		}
		return restore(c, args)
	}

	c.Flags().BoolVar(&cancel, "cancel", false, "end the restore that is in progress; the group's volumes stay as they were")
	c.Flags().BoolVar(&trust, "trust-disks", false, "accept the disks although their content suggests that they are swapped")
	c.Flags().StringArrayVar(&disks, "disk", nil, "`VOLUME=PATH` of a disk that becomes the volume, such as a standby disk after a cutover; only its differences are sent")
	c.Flags().StringVar(&from, "from", "", "`GROUP` of the cluster to restore, as UUID or GATEWAY/NAME (default: the one that belongs here)")

	for _, other := range []string{"from", "disk", "trust-disks"} {
		c.MarkFlagsMutuallyExclusive("cancel", other)
	}

	return c
}

func cancelRestore(c *cobra.Command, d *client.Client, args []string) (api.GroupDecision, error) {
	group, err := lookup.GroupToRestore(c, d, args)
	if errors.Is(err, api.ErrUnavailable) { // only a gateway with the single group main waits for a restore before it lists its groups
		group, err = api.DefaultGroup, nil
	}
	if err != nil {
		return api.GroupDecision{}, err
	}
	return d.DecideGroup(c.Context(), group, api.GroupAct{Act: api.ActCancel})
}

func groupAct(r *cli.Remote, act, short string) *cobra.Command {
	c := decisionCommand(r, act+" [GROUP]", short, func() (api.GroupAct, error) { return api.GroupAct{Act: act}, nil })
	c.Example = "  weir group " + act + " shop"
	c.Annotations = cli.Properties{Target: cli.TheGateway, Destructive: true, AfterInterrupt: decisionContinues}.Annotations()
	return c
}

// decisionCommand returns a command that sends a decision and waits for the gateway to complete it.
func decisionCommand(r *cli.Remote, use, short string, act func() (api.GroupAct, error)) *cobra.Command {
	var limit time.Duration
	var force bool
	c := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.MaximumNArgs(1),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			ctx := c.Context()
			if limit > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, limit)
				defer cancel()
			}

			in, err := act()
			if err != nil {
				return api.Group{}, err
			}

			in.Force = force
			decision, err := sendDecision(ctx, c, d, args, in)
			if err != nil {
				return api.Group{}, err
			}

			b, told := output.NewBar(c.ErrOrStderr(), r.JSON), ""
			defer b.Close()

			return decision.Wait(ctx, func(s workflow.Stage) {
				switch {
				case s.Progress != nil && b.Visible():
					b.Report(*s.Progress)
				case !r.JSON && s.Text != told:
					b.Close()
					fmt.Fprintln(c.ErrOrStderr(), s.Text)
					told = s.Text
				}
			})
		}, render.GroupDetails),
	}

	c.Flags().BoolVar(&force, "force", false, "continue although the group's machine is running at the standby site, "+
		"and without the data that only the group's present gateway has")
	c.Flags().DurationVar(&limit, "timeout", 0, "stop waiting after this time; the gateway continues (default: never)")
	return c
}

// sendDecision finds the group that the command line means and sends the decision.
func sendDecision(ctx context.Context, c *cobra.Command, d *client.Client, args []string, in api.GroupAct) (*workflow.Decision, error) {
	st, err := d.Status(ctx)
	if err != nil {
		return nil, err
	}

	name, err := lookup.NamedGroup(c, args)
	if name = cmp.Or(name, workflow.RestoreTarget(st, in.From)); err == nil && name == "" {
		name, err = lookup.GroupToRestore(c, d, nil)
	}
	if err != nil {
		return nil, err
	}
	return workflow.Decide(ctx, d, st, name, in)
}
