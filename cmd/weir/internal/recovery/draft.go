package recovery

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/plans/recoveryplan"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// draftCommand returns weir recovery new.
func draftCommand(r *cli.Remote) *cobra.Command {
	var gateway, bridge string
	var checks []string
	var set bool

	c := &cobra.Command{
		Use:   "new PLAN",
		Short: "Write a plan for the groups that are in no other plan",
		Args:  cobra.ExactArgs(1),
		Long: "Prints a plan file that starts all present and future machines in one step. Data volumes and datastores are served first.\n" +
			"Edit it and pass it to weir recovery set, or store it at once with --set.",
		Example:     "  weir recovery new shop --gateway gw1 > shop.yaml",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		return r.Do(func(d *client.Client) error {
			draft, err := client.Do(c.Context(), d, calls.DraftPlan, calls.DraftPlanIn{Plan: args[0], Gateway: gateway})
			if err != nil {
				return err
			}

			draft = api.PlanSet{Source: recoveryplan.Complete(draft.Source, bridge, checks)}
			if !set {
				return r.Print(c, draft, func(p *output.Printer) { printLines(p, draft.Source) })
			}

			if _, err := client.Do(c.Context(), d, calls.GetPlan, calls.OfPlan{Plan: args[0]}); err == nil {
				return api.Advise(fmt.Errorf("%w: plan %s already exists, and was not changed", api.ErrConflict, args[0]),
					"%s", api.Step("to get its file for editing", "weir recovery show "+shell.Word(args[0])+" --yaml"))
			} else if !errors.Is(err, api.ErrNotFound) {
				return err
			}

			status, err := client.Do(c.Context(), d, calls.SetPlan, calls.SetPlanIn{Plan: args[0], Body: draft})
			if err != nil {
				return err
			}
			return r.Print(c, status, func(p *output.Printer) { showReadiness(p, status) })
		})
	}

	f := c.Flags()
	f.StringVar(&gateway, "gateway", "", "only the groups of `GATEWAY`")
	f.StringVar(&bridge, "bridge", "", "join all present networks of the machines on this `BRIDGE` (default: each on the bridge of its own name)")
	f.StringArrayVar(&checks, "check", nil, "give every machine this `CHECK`, such as agent; may be repeated")
	f.BoolVar(&set, "set", false, "store the plan and check its readiness, instead of printing it")
	cli.AddWatch(c)
	return c
}
