package protect

import (
	"fmt"
	"time"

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

// Command returns weir protect.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "protect",
		Short: "Protect running machines where they are",
		Long: "Weir copies a running machine's disks in rounds, and each round becomes a recovery point. The machine keeps running on its\n" +
			"own disks, and does not depend on Weir. Machine NAME gets the group NAME, with a volume NAME-DISK for each disk.",
		Example: "  weir protect vm web --standby /srv/standby\n  weir protect list",
	}

	c.AddCommand(vmCommand(), enrollCommand(), serverCommand())
	for _, command := range []func(*cli.Remote) *cobra.Command{listCommand, showCommand, standbyCommand, pauseCommand, resumeCommand, stopCommand} {
		r := &cli.Remote{}
		c.AddCommand(cli.WithRemoteFlags(r, command(r)))
	}

	return c
}

func listCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "list",
		Short:       "List the protected machines, with their newest recovery points",
		Args:        cobra.NoArgs,
		Example:     "  weir protect list",
		Annotations: cli.Properties{Target: cli.EachGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Protection, error) {
			list, err := client.Do(c.Context(), d, calls.ListProtections, calls.None{})
			return list.Items, err
		}, func(p *output.Printer, list []api.Protection) {
			if len(list) == 0 {
				render.Advice(p, "", api.Step("No machine is protected. To protect a VM of this host", "weir protect vm NAME"))
				return
			}
			render.Protections(p, list)
		}),
	}
}

func showCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:               "show NAME",
		Short:             "Show a machine's state, its disks, and why it has no newer recovery point",
		Args:              cobra.ExactArgs(1),
		Example:           "  weir protect show web --watch",
		ValidArgsFunction: cli.Complete(cli.ProtectedNames),
		Annotations:       cli.Properties{Target: cli.SourceFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Protection, error) {
			return client.Do(c.Context(), d, calls.GetProtection, calls.OfMachine{Machine: lookup.Machine(c.Context(), d, args[0])})
		}, render.Protection),
	}
}

// change returns the body of a command that changes the protection of the machine in its first
// argument.
func change(r *cli.Remote, call func(*cobra.Command, *client.Client, calls.OfMachine) (api.Protection, error),
	show func(*output.Printer, api.Protection)) func(*cobra.Command, []string) error {
	return cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Protection, error) {
		name, err := lookup.MachineToChange(c.Context(), d, args[0])
		if err != nil {
			return api.Protection{}, err
		}
		return call(c, d, calls.OfMachine{Machine: name})
	}, show)
}

func standbyCommand(r *cli.Remote) *cobra.Command {
	var node string
	c := &cobra.Command{
		Use:   "standby NAME DIR",
		Short: "Add a standby disk for each of a machine's disks",
		Args:  cobra.ExactArgs(2),
		Long: "Each standby disk is the raw file DIR/VOLUME.raw at the provider node. Disks that the machine gets later get one too.\n" +
			"A volume that already has a standby disk keeps it.",
		Example:           "  weir protect standby web /srv/standby",
		ValidArgsFunction: cli.Complete(cli.ProtectedNames, cli.FileNames),
		Annotations:       cli.Properties{Target: cli.SourceFirst}.Annotations(),
		RunE: change(r, func(c *cobra.Command, d *client.Client, machine calls.OfMachine) (api.Protection, error) {
			return client.Do(c.Context(), d, calls.SetProtectionStandby,
				calls.SetProtectionStandbyIn{OfMachine: machine, Body: api.ProtectionStandby{Directory: c.Flags().Arg(1), Node: node}})
		}, func(p *output.Printer, m api.Protection) {
			render.Advice(p, "", api.Step("The standby disks of machine "+m.Machine+" are being added. To check the result", "weir protect show "+shell.Word(m.Machine)))
		}),
	}

	c.Flags().StringVar(&node, "node", "", "the provider `NODE`; needed if there are several")
	return c
}

func pauseCommand(r *cli.Remote) *cobra.Command {
	var length time.Duration
	c := &cobra.Command{
		Use:   "pause NAME",
		Short: "Suspend a machine's rounds for maintenance",
		Args:  cobra.ExactArgs(1),
		Long: "The command returns once the protector has released the machine, which keeps running. There is no new recovery point\n" +
			"during the pause. The rounds then resume by themselves.",
		Example:           "  weir protect pause web --for 1h",
		ValidArgsFunction: cli.Complete(cli.ProtectedNames),
		Annotations:       cli.Properties{Target: cli.SourceFirst}.Annotations(),
		RunE: change(r, func(c *cobra.Command, d *client.Client, machine calls.OfMachine) (api.Protection, error) {
			if length <= 0 {
				return api.Protection{}, fmt.Errorf("%w: --for must be longer than 0", exit.ErrUsage)
			}
			return client.Do(c.Context(), d, calls.PauseProtection,
				calls.PauseProtectionIn{OfMachine: machine, Body: api.ProtectionPause{Seconds: length.Seconds()}})
		}, func(p *output.Printer, m api.Protection) {
			if m.PausedUntil.IsZero() {
				p.Line("The pause of machine %s has already ended.", m.Machine)
				return
			}
			render.Advice(p, "", api.Step("Machine "+m.Machine+" gets no new recovery point until "+output.Time(m.PausedUntil)+". To resume earlier",
				"weir protect resume "+shell.Word(m.Machine)))
		}),
	}

	c.Flags().DurationVar(&length, "for", time.Hour, "resume the rounds after this `DURATION`")
	return c
}

func resumeCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:               "resume NAME",
		Short:             "End the pause of a machine's rounds",
		Args:              cobra.ExactArgs(1),
		Example:           "  weir protect resume web",
		ValidArgsFunction: cli.Complete(cli.ProtectedNames),
		Annotations:       cli.Properties{Target: cli.SourceFirst}.Annotations(),
		RunE: change(r, func(c *cobra.Command, d *client.Client, machine calls.OfMachine) (api.Protection, error) {
			return client.Do(c.Context(), d, calls.PauseProtection, calls.PauseProtectionIn{OfMachine: machine})
		}, func(p *output.Printer, m api.Protection) { p.Line("The rounds of machine %s resume.", m.Machine) }),
	}
}

func stopCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:   "stop NAME",
		Short: "Stop protecting a machine; its recovery points are kept",
		Args:  cobra.ExactArgs(1),
		Long: "The machine keeps running, and its protector removes everything that it has put on the source.\n" +
			"To remove a machine for good, use weir machine retire instead.",
		Example:           "  weir protect stop web",
		ValidArgsFunction: cli.Complete(cli.ProtectedNames),
		Annotations:       cli.Properties{Target: cli.SourceFirst}.Annotations(),
		RunE: change(r, func(c *cobra.Command, d *client.Client, machine calls.OfMachine) (api.Protection, error) {
			return client.Do(c.Context(), d, calls.StopProtection, machine)
		}, func(p *output.Printer, m api.Protection) {
			p.Line("Machine %s is no longer protected. Its recovery points and standby disks are kept.", m.Machine)
			if m.Leftovers {
				p.Line("%s", render.LeftoversText)
			}
		}),
	}
}
