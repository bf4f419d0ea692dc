package cluster

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func clusterTransfer() *cobra.Command {
	r := &cli.Remote{}
	return cli.WithRemoteFlags(r, &cobra.Command{
		Use:         "transfer [NODE]",
		Short:       "Make another node the leader, for example before maintenance",
		Args:        cobra.MaximumNArgs(1),
		Example:     "  weir cluster transfer p2",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Cluster, error) {
			return d.TransferLead(c.Context(), strings.Join(args, ""))
		}, showCluster),
	})
}

func clusterReplace() *cobra.Command {
	r := &cli.Remote{}
	var force, wait bool
	c := &cobra.Command{
		Use:   "replace NODE",
		Short: "Remove a failed node, and copy its replicas to other nodes",
		Args:  cobra.ExactArgs(1),
		Long: "Removes an unreachable node from the cluster. Its groups move to other nodes, if there are enough. A replacement joins\n" +
			"through weir cluster token and weir cluster join, under the same name or a new one.",
		Example:     "  weir cluster replace p3 --wait",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			var p api.Placement
			err := r.Do(func(d *client.Client) (err error) {
				if p, err = d.ReplaceNode(c.Context(), args[0], force); err != nil || !wait {
					return err
				}
				b := output.NewBar(c.ErrOrStderr(), r.JSON)
				defer b.Close()
				p, err = workflow.WaitForPlacement(c.Context(), d, b.Report)
				return err
			})
			if err != nil {
				return err
			}
			return r.Print(c, p, func(out *output.Printer) { showPlacement(out, p) })
		},
	}

	r.AddFlags(c)
	c.Flags().BoolVar(&force, "force", false, "remove the node even if it is online, or too few other nodes have its data")
	c.Flags().BoolVar(&wait, "wait", false, "wait until all groups have their replicas")
	return c
}

func clusterPlacement() *cobra.Command {
	r := &cli.Remote{}
	return cli.WithRemoteFlags(r, cli.FromCall(r, calls.GetPlacement, nil, showPlacement, &cobra.Command{
		Use:         "placement",
		Short:       "Show the groups whose replicas are still moving between nodes",
		Example:     "  weir cluster placement",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
	}))
}

func showPlacement(p *output.Printer, v api.Placement) {
	if len(v.Moving) == 0 {
		p.Line("no replicas are moving: every group is on its assigned nodes")
		return
	}
	p.Line("%d of %d groups are moving; each group should be on %d nodes", len(v.Moving), v.Groups, v.Replicas)
	p.Row("GROUP", "ON", "JOINING")
	for _, g := range v.Moving {
		p.Row(p.Group(g.Name), output.OrDash(strings.Join(g.Replicas, ",")), output.OrDash(strings.Join(g.Joining, ",")))
	}
}

func clusterAutopilot() *cobra.Command {
	r := &cli.Remote{}
	var cleanup string
	var grace time.Duration
	var keep int64

	c := &cobra.Command{
		Use:   "autopilot [--cleanup on|off] [--grace 1h] [--keep N]",
		Args:  cobra.NoArgs,
		Short: "Show or set the automatic removal of unreachable nodes",
		Long: "With cleanup on, the leader removes a node that has been unreachable for the grace period, as weir cluster replace does,\n" +
			"provided that enough online nodes remain. Cleanup is off by default.",
		Example:     "  weir cluster autopilot --cleanup on --grace 12h",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
	}

	c.RunE = cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Autopilot, error) {
		now, err := d.Autopilot(c.Context(), nil)
		given := c.Flags().Changed
		if err != nil || !given("cleanup") && !given("grace") && !given("keep") {
			return now, err
		}

		if given("cleanup") {
			if cleanup != "on" && cleanup != "off" {
				return now, fmt.Errorf("%w: --cleanup is on or off, not %q", exit.ErrUsage, cleanup)
			}
			now.Cleanup = cleanup == "on"
		}

		if given("grace") {
			now.GraceSeconds = int64(grace / time.Second)
		}
		if given("keep") {
			now.Keep = keep
		}
		return d.Autopilot(c.Context(), &now)
	}, func(p *output.Printer, a api.Autopilot) {
		state := "off"
		if a.Cleanup {
			state = "on"
		}
		p.Row("cleanup", state)
		p.Row("grace", time.Duration(a.GraceSeconds)*time.Second)
		p.Row("keep", fmt.Sprintf("%d nodes at least", a.Keep))
	})

	r.AddFlags(c)
	c.Flags().StringVar(&cleanup, "cleanup", "", "remove unreachable nodes automatically: on or off")
	c.Flags().DurationVar(&grace, "grace", 0, "how long a node must be unreachable before it is removed")
	c.Flags().Int64Var(&keep, "keep", 0, "minimum number of nodes to keep; 0 means the number of replicas")
	return c
}
