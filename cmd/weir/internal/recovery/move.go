package recovery

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// withVolumeMove makes weir migrate cutover move groups to this site, unless a gateway that is their
// home answers it.
func withVolumeMove(r *cli.Remote, c *cobra.Command) *cobra.Command {
	atGateway := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		name, err := lookup.NamedGroup(c, args)
		if err != nil {
			return err
		}

		st, err := statusOfMover(c, r)
		if err != nil {
			return err
		}

		isHome := name == "" || slices.ContainsFunc(lookup.GroupsNamed(st, name), func(g api.Group) bool {
			handsOver := slices.Contains([]string{"following", "cutover", "fenced"}, g.Migration)
			return g.ServedFor == "" || handsOver
		})
		switch {
		case st.Role == api.RoleProvider && name == "":
			return api.WithAdvice(fmt.Errorf("%w: name the gateway whose volumes move, or one of its groups", exit.ErrUsage),
				api.Step("to list the groups with their gateways", "weir group list"))
		case st.Role == api.RoleProvider:
		case st.Role == api.RoleGateway && !isHome && name == st.Node:
			return api.WithAdvice(fmt.Errorf("%w: %s is this computer's gateway, and the destination moves its volumes", api.ErrUnsupported, name),
				api.Step("to move them away from here, run on the node that has their standby disks", api.MoveCommand(name)))
		case isHome || !r.UseNode():
			return atGateway(c, args)
		}

		return cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Move, error) {
			in := api.MoveRequest{Name: name}
			in.StopMachines, _ = c.Flags().GetBool("yes") // cutoverCommand declares it
			return followMove(c, r, d, calls.CutoverVolumes, in)
		}, showMove)(c, args)
	}
	return c
}

// statusOfMover returns the status of the daemon that answers the command. A gateway without volumes
// has nothing to cut over, so it leaves the command to the node on its computer.
func statusOfMover(c *cobra.Command, r *cli.Remote) (st api.Status, err error) {
	read := func(d *client.Client) (err error) {
		st, err = d.Status(c.Context())
		return err
	}

	if err := r.Do(read); err != nil {
		return st, err
	}
	if st.Role == api.RoleGateway && len(st.Volumes) == 0 && r.UseNode() {
		err = r.Do(read)
	}
	return st, err
}

func followMove[Out api.Move | api.FinishedMove](c *cobra.Command, r *cli.Remote, d *client.Client, call calls.Call[calls.With[api.MoveRequest], Out], in api.MoveRequest) (Out, error) {
	b := output.NewBar(c.ErrOrStderr(), r.JSON)
	defer b.Close()

	out, err := client.Follow(c.Context(), d, call, calls.With[api.MoveRequest]{Body: in}, b.Report)
	if client.IsConnectionLost(err) {
		return out, api.Advise(fmt.Errorf("%w: the connection to the node was lost before the command had a result", api.ErrUnavailable),
			"no write is lost; when the node is running again, repeat the command")
	}
	return out, err
}

func showMove(p *output.Printer, m api.Move) {
	if len(m.Groups) > 0 {
		showServed(p, m.Groups)
	}
	for _, note := range m.Notes {
		render.Advice(p, "", note)
	}
}

func finishCommand(r *cli.Remote) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "finish GATEWAY",
		Short: "Make this site the home of the volumes and machines that have moved here from a gateway",
		Args:  cobra.ExactArgs(1),
		Long: "Run this on a provider node, after a cutover or a failover, when the groups will not return. The old gateway loses its\n" +
			"rights to them, and is revoked if it has nothing else. No data is deleted: the command lists what you can delete there.",
		Example:           "  weir migrate finish gw1",
		ValidArgsFunction: cli.Complete(cli.FreeText),
		Annotations: cli.Properties{
			Target:         cli.TheNode,
			AfterInterrupt: "The volumes and machines are still available. To finish the move, repeat the command.",
		}.Annotations(),
	}

	c.RunE = cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.FinishedMove, error) {
		if !yes {
			preview, err := followMove(c, r, d, calls.FinishMove, api.MoveRequest{Name: args[0], DryRun: true})
			if err != nil || len(preview.Groups) == 0 {
				return preview, err
			}

			fmt.Fprintln(c.ErrOrStderr(), finishPreview(preview))
			if !cli.AtTerminal(c) || !cli.Confirmed(c, "Finish the move?") {
				return api.FinishedMove{}, api.Advise(fmt.Errorf("%w: nothing was changed", exit.ErrUsage),
					"to keep the groups at this site and give up their failback, add --yes")
			}
		}
		return followMove(c, r, d, calls.FinishMove, api.MoveRequest{Name: args[0]})
	}, showFinished)

	c.Flags().BoolVar(&yes, "yes", false, "do not ask; required without a terminal")
	return c
}

func finishPreview(m api.FinishedMove) string {
	lines := []string{"These groups would stay at this site, and could not be failed back:"}
	for _, g := range m.Groups {
		lines = append(lines, "  "+g.Former+", as "+g.Name)
	}
	lines = append(lines, "Gateway "+m.Gateway+" would power their old VMs off, keep all disks, and be revoked if it has nothing else.")
	return strings.Join(append(lines, m.Notes...), "\n")
}

func showFinished(p *output.Printer, done api.FinishedMove) {
	if len(done.Groups) == 0 {
		p.Line("No volumes of gateway %s are waiting for the end of their move.", done.Gateway)
	} else {
		p.Row("GROUP", "WAS", "VOLUMES")
	}
	for _, g := range done.Groups {
		p.Row(g.Name, g.Former, strings.Join(g.Volumes, ", "))
	}

	p.Line("")
	if done.Revoked {
		p.Line("The move is finished, and gateway %s is revoked.", done.Gateway)
	} else {
		p.Line("The move of these groups is finished, and gateway %s has no right to them any more.", done.Gateway)
		render.Advice(p, "", api.Step("It is not revoked, because "+done.Remains+". When it is retired, run", "weir cluster revoke "+shell.Word(done.Gateway)))
	}

	showLeftovers(p, done)
	for _, note := range done.Notes {
		render.Advice(p, "", note)
	}
}

func showLeftovers(p *output.Printer, done api.FinishedMove) {
	if len(done.Leftovers) == 0 {
		return
	}

	var dirs []string
	p.Line(api.KeepOldDisks, done.Gateway)
	for _, left := range done.Leftovers {
		p.Row("  volume "+left.Volume, left.Path)
		dirs = append(dirs, left.Directory)
	}
	for _, dir := range slices.Compact(dirs) {
		p.Row("  directory", dir)
	}
}
