package recovery

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func cutoverCommand(r *cli.Remote) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "cutover [GROUP]",
		Short: "Move a whole gateway, a group or a plan to the destination",
		Long: "On a node, GROUP may be the name of a gateway, which stands for all its volumes and machines. The command serves and\n" +
			"starts them at the node's site. On a gateway, it fences the group, and releases its standby disks.",
		Args: cobra.MaximumNArgs(1),
		Example: "  weir migrate cutover gw1\n" +
			"  weir migrate cutover shop\n" +
			"  weir migrate cutover --plan shop",
		Annotations: cli.Properties{
			Target: cli.TheGateway,
			AfterInterrupt: api.Step("A move at a node continues, and the same command follows it. At a gateway, a cutover that had not "+
				"fenced the source is rolled back, and otherwise finished. To see which, run", "weir migrate status SUBJECT"),
			AfterPlanInterrupt: "A planned move continues. To follow or finish it, repeat the command.",
		}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Migration, error) {
			group, err := lookup.Group(c, d, args)
			if err != nil {
				return api.Migration{}, err
			}
			if !yes && !confirmHosts(c, d, group) {
				return api.Migration{}, errors.New("the cutover was not started")
			}

			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			m, err := d.Cutover(c.Context(), group, b.Report)
			b.Close()

			if len(m.Hosts) > 0 {
				r.Warn(c, "warning: "+api.DescribeHosts(m.Hosts)+". Data that a host had only in its cache is not at the destination.")
			}
			return m, err
		}, showMigration),
	}

	c.Flags().BoolVar(&yes, "yes", false, "at a node: machines may be stopped; at a gateway: do not ask if hosts are still attached")
	return c
}

// confirmHosts names the attached hosts at a terminal, and reports whether the cutover should
// start.
func confirmHosts(c *cobra.Command, d *client.Client, group string) bool {
	if !cli.AtTerminal(c) {
		return true
	}
	m, err := d.Migration(c.Context(), group)
	if err != nil || m.State != "following" || len(m.Hosts) == 0 { // the cutover reports the error itself
		return true
	}
	fmt.Fprintf(c.ErrOrStderr(), "Hosts have not detached: %s.\n"+
		"Unless the hook quiesce stops them, the data in their caches is lost, and their writes fail after the cutover.\n", api.DescribeHosts(m.Hosts))
	return cli.Confirmed(c, "Cut over anyway?")
}
