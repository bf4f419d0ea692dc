package recovery

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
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

// retirement holds the flags of weir machine retire.
type retirement struct {
	remote              cli.Remote
	keep                string
	dryRun, yes, cancel bool
}

func retireCommand() *cobra.Command {
	r := &retirement{}
	c := &cobra.Command{
		Use:   "retire NAME",
		Short: "End the protection of a machine for good, and free its space",
		Args:  cobra.ExactArgs(1),
		Long: "Run it on a provider node. The machine's host need not be online. The machine leaves its plan, and its standby disks are\n" +
			"deleted. Its recovery points and snapshots are deleted after 7 days, or when their locks have expired. The machine itself\n" +
			"and its own disks are not changed.",
		Example:           "  weir machine retire web\n  weir machine retire web --keep 90 --yes\n  weir machine retire web --cancel",
		ValidArgsFunction: cli.Complete(cli.RecordedMachines),
		Annotations: cli.Properties{
			Target: cli.TheNode,
			AfterInterrupt: api.Step("A retirement that the node has recorded continues. Otherwise nothing was changed. To see which, run",
				"weir machine list"),
		}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			if r.cancel {
				return cli.Call(&r.remote, r.undo, showCanceledRetirement)(c, args)
			}
			return cli.Call(&r.remote, r.run, r.show)(c, args)
		},
	}

	f := c.Flags()
	f.StringVar(&r.keep, "keep", "", "keep the recovery points for this many `DAYS` after the retirement, or none")
	f.BoolVar(&r.dryRun, "dry-run", false, "only show what would be deleted")
	f.BoolVar(&r.yes, "yes", false, "do not ask")
	f.BoolVar(&r.cancel, "cancel", false, "keep the recovery points of a retired machine, so that it can be restored or protected again")
	return cli.WithRemoteFlags(&r.remote, c)
}

func (r *retirement) run(c *cobra.Command, d *client.Client, args []string) (out api.Retirement, err error) {
	in := calls.RetireMachineIn{Machine: args[0], Body: api.MachineRetire{DryRun: true}}
	if c.Flags().Changed("keep") {
		days, err := cli.ParseDays(r.keep)
		if err != nil {
			return out, err
		}
		in.Body.KeepDays = &days
	}

	if _, err := lookup.MachineToChange(c.Context(), d, args[0]); err != nil {
		return out, err
	}
	if out, err = client.Do(c.Context(), d, calls.RetireMachine, in); err != nil || r.dryRun {
		return out, err
	}

	if !r.yes && !r.remote.JSON {
		if err := output.Text(c.ErrOrStderr(), func(p *output.Printer) { showRetirement(p, out) }); err != nil {
			return out, err
		}
	}

	if !r.yes && (!cli.AtTerminal(c) || !cli.Confirmed(c, "Retire this machine?")) {
		return out, api.Advise(fmt.Errorf("%w: nothing was changed", exit.ErrUsage), "to retire the machine, add --yes")
	}

	in.Machine, in.Body.DryRun = out.GroupID, false
	return client.Do(c.Context(), d, calls.RetireMachine, in)
}

func (r *retirement) show(p *output.Printer, x api.Retirement) {
	if r.yes || r.dryRun {
		showRetirement(p, x)
	}
	switch {
	case r.dryRun:
		p.Line("Nothing was changed.")
	case x.KeepDays == 0:
		p.Line("The machine is retired.")
	default:
		render.Advice(p, "", api.Step("The machine is retired. To cancel that while its recovery points exist", "weir machine retire "+shell.Word(x.GroupID)+" --cancel"))
	}
}

func showRetirement(p *output.Printer, x api.Retirement) {
	p.Row("machine", api.MachineTitle(x.Machine, x.VMName))
	p.Row("delete now", "the copy at gateway "+x.Gateway+", as soon as that is online")
	for _, place := range x.DeletedDisks {
		p.Row("delete now", "the standby disk "+place)
	}
	p.Line("delete later\tall recovery points and snapshots (%d), which frees %s at %s", x.Points, humanize.IBytes(uint64(x.Bytes)), output.Time(x.FreeAt))
	for _, place := range x.KeptDisks {
		p.Row("keep", "the disk "+place)
	}
}

func (r *retirement) undo(c *cobra.Command, d *client.Client, args []string) (api.MachineStatus, error) {
	if r.dryRun || c.Flags().Changed("keep") {
		return api.MachineStatus{}, fmt.Errorf("%w: --cancel cannot be combined with --keep or --dry-run", exit.ErrUsage)
	}
	m, err := client.Do(c.Context(), d, calls.GetMachineStatus, calls.OfMachine{Machine: args[0]})
	if err == nil {
		_, err = client.Do(c.Context(), d, calls.CancelRetirement, calls.OfMachine{Machine: args[0]})
	}
	m.FreeAt, m.Reason = time.Time{}, "its retirement was canceled"
	return m, err
}

func showCanceledRetirement(p *output.Printer, m api.MachineStatus) {
	p.Line("The recovery points of machine %s are kept.", m.Title())
	if m.Home.Domain != "" && !m.Away {
		render.Advice(p, "", api.Steps(
			api.Step("To protect its VM again, run on "+m.Home.Where(), shell.Join("weir", "protect", "vm", m.Home.Domain, "--adopt")),
			api.Step("If the VM was deleted, run on "+m.Home.Where(), shell.Join("weir", "restore", m.Name, "--at", api.LatestPoint))))
	}
}
